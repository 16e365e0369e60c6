-- An nginx whose workers have a store on the cluster, and its topic: what the specs of resty.sediment over a cluster share.
local sediment = require "sediment"
local support = require "support"
local real = require "kafka.real"
local server = require "nginx.server"

local workers = {}

local OPEN = [[
  sediment = require "resty.sediment"
  patient = require "kafka.patient"
  store = patient(sediment.open, "%s", { timeout_ms = %d })
  topic = patient(store.topic, store, "%s")
]]

local SERVER = [[
  location /ping { content_by_lua_block { ngx.say "pong" } }
  location /run {
    content_by_lua_block {
      ngx.req.read_body()
      local done, said = pcall(assert(loadstring(ngx.req.get_body_data())))
      ngx.say(tostring(said))
    }
  }
  location /append {
    content_by_lua_block {
      local offset, message, code = topic:append(ngx.var.arg_key, tostring(ngx.worker.pid()))
      if not offset then
        ngx.status = 500
        return ngx.say(code, ": ", message)
      end
      ngx.say(ngx.var.arg_key, " ", offset)
    }
  }
  location /log {
    content_by_lua_block { ngx.say "taken" }
    log_by_lua_block { assert(topic:append_async(ngx.var.arg_key, tostring(ngx.worker.pid()), { on_done = reported })) }
  }
  location /follow {
    content_by_lua_block {
      local records = topic:records { from = "latest", follow = true, to = tonumber(ngx.var.arg_to) }
      ngx.say "following"
      ngx.flush(true)
      for offset, key in records do
        ngx.say(offset, " ", key)
        ngx.flush(true)
      end
      ngx.say "end"
    }
  }
]]

local pipes = {}

--- For before_each: workers.store and workers.topic, of a new `workers.name`, are the spec's own.
function workers.begin()
  workers.name = real.fresh()
  workers.store = assert(sediment.open(real.PATH))
  workers.topic = assert(workers.store:topic(workers.name, {}))
  return workers.topic, workers.store, workers.name
end

--- For after_each.
function workers.finish()
  if workers.nginx then workers.nginx:stop() end
  for _, p in ipairs(pipes) do p:close() end
  workers.store:close()
  workers.nginx, pipes = nil, {}
  support.cleanup()
end

--- Starts nginx, with what server.start takes, and the locations above.
function workers.serve(conf)
  conf.workers = conf.workers or 1
  conf.server = SERVER .. (conf.server or "")
  workers.nginx = server.start(conf)
  return workers.nginx
end

--- The same, with timeout_ms besides; there `sediment`, `patient`, `store` and `topic` are globals.
function workers.start(conf)
  conf = conf or {}
  conf.init_worker = OPEN:format(real.PATH, conf.timeout_ms or 30000, workers.name) .. (conf.init_worker or "")
  return workers.serve(conf)
end

--- Runs Lua in a worker; what it returns.
function workers.run(text) return (workers.nginx:get("/run", "--data-binary '" .. text .. "'"):gsub("\n$", "")) end

--- Begins a request; its answer as a file.
function workers.ask(url, options)
  local p = workers.nginx:begin(url, options)
  pipes[#pipes + 1] = p
  return p
end

return workers
