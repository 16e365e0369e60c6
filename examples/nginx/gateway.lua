-- Requests read only the local view, so they never wait for the cluster. Every worker starts the
-- mirrors and the job, and locks elect the worker that runs each.
local sediment = require "resty.sediment"

local gateway = {}

local SCRIPT = assert(package.searchpath("gateway_views", package.path))

local cluster, store, access, was_ready

---@param address? string
function gateway.configure(address)
  cluster = assert(address, "set EDGE_CLUSTER to the cluster's address, kafka://HOST:PORT")
end

---@param directory string
function gateway.open(directory)
  store = assert(sediment.open(directory))
  access = assert(store:kv("access", { format = "json" }))
  -- The mirrors come first, so that the job knows that it must wait for them.
  for _, topic in ipairs { "api-keys", "plans" } do
    assert(sediment.mirror { source = cluster, target = store, topic = topic })
  end
  -- If the script does not compile, the server keeps serving the rows that it has.
  local job, message = store:job(SCRIPT)
  if not job then ngx.log(ngx.ERR, "the view is not being updated: ", message) end
end

-- Ask the store, which also knows the answer without a job. Do not use `complete` here: an edit
-- clears it, which would take all servers out of service at once.
local function is_ready()
  if was_ready then return true end
  local group = store:group "gateway"
  was_ready = group and group.views and group.views.ready
  return was_ready
end

function gateway.ready()
  if not is_ready() then return ngx.exit(503) end
  ngx.say "ready"
end

function gateway.serve()
  if not is_ready() then return ngx.exit(503) end -- A valid key may not have arrived yet.
  local key = ngx.var.http_x_api_key
  local row = key and access:get(key)
  if not row then return ngx.exit(401) end
  ngx.say(row.owner, " may send ", row.limit, " requests an hour")
end

function gateway.metrics() ngx.print(assert(store:metrics())) end

return gateway
