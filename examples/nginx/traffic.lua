-- Every worker logs its requests. One of them runs the job, and another takes over when it exits.
local traffic = {}

local store = assert(require("resty.sediment").open(ngx.config.prefix() .. "store"))
local hits = assert(store:topic("hits", { retention_ms = "1d", retention_groups = { "traffic" } }))
assert(store:topic("totals", { cleanup_policy = "compact", format = "json" }))
local totals = assert(store:kv "totals")

-- The job's writes commit together with its position in the log.
local function add(db, url, count, is_late)
  local sum = db.totals:get(url) or { requests = 0, peak = 0, late = 0 }
  assert(db.totals:put(url, {
    requests = sum.requests + count,
    peak = is_late and sum.peak or math.max(sum.peak, count), -- of one window
    late = sum.late + (is_late and count or 0),
  }, { ttl = "30d" })) -- Clients choose the URLs, so unused ones must expire.
end

local function increment(count) return (count or 0) + 1 end

traffic.job = assert(store:job {
  group = "traffic", topics = { "hits" }, tables = { totals = {} },
  windows = {
    ["traffic-windows"] = {
      size_ms = "5s", grace_ms = "2s", idle_ms = "1s",
      on_close = function(url, count, _, _, db) add(db, url, count, false) end,
      on_late = function(_, url, _, db) add(db, url, 1, true) end,
    },
  },
  on_record = function(hit, db) db["traffic-windows"]:add(hit.key or "-", hit, increment) end,
})

--- A request is dated by its start, so a slow one can be late for its window.
function traffic.log()
  local url = ngx.var.request_uri:match "^[^?]*"
  local timestamp = math.floor(ngx.req.start_time() * 1000)
  local offset, message = hits:append(url, ngx.var.status, { timestamp = timestamp })
  if not offset then ngx.log(ngx.ERR, "traffic: ", message) end
end

function traffic.totals()
  ngx.header.content_type = "text/plain"
  for url, sum in totals:pairs() do
    ngx.say(("%s requests=%d peak=%d late=%d"):format(url, sum.requests, sum.peak, sum.late))
  end
end

function traffic.metrics() ngx.print(assert(store:metrics())) end

return traffic
