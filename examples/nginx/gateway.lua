-- Requests read only the local view, so they never wait for the cluster. Every worker starts the
-- mirrors and the job, and locks elect the worker that runs each.
local sediment = require "resty.sediment"

local gateway = {}

local SCRIPT = assert(package.searchpath("gateway_views", package.path))

local cluster, script, store, access

--- Runs in the master, so nginx rejects a reload with a broken script, and keeps its old workers.
---@param address? string
function gateway.configure(address)
  cluster = assert(address, "set EDGE_CLUSTER to the cluster's address, kafka://HOST:PORT")
  script = assert(sediment.job_script(SCRIPT))
end

---@param directory string
function gateway.open(directory)
  store = assert(sediment.open(directory))
  access = assert(store:view "access")
  -- The mirrors come first, so that the job knows that it must wait for them.
  for _, topic in ipairs { "api-keys", "plans" } do
    assert(sediment.mirror { source = cluster, target = store, topic = topic })
  end
  assert(store:job(script))
end

-- Neither a rebuild nor a failing key clears this, so they take no server out of service.
function gateway.ready()
  if not access:ready() then return ngx.exit(503) end
  ngx.say "ready"
end

function gateway.serve()
  local ok, row = pcall(access.get, access, ngx.var.http_x_api_key or "")
  if not ok then return ngx.exit(503) end -- The view is not built yet, or fails on this key.
  if not row then return ngx.exit(401) end
  ngx.say(row.owner, " may send ", row.limit, " requests an hour")
end

function gateway.metrics() ngx.print(assert(store:metrics())) end

return gateway
