-- OpenResty runs zero-delay timers and ngx.sleep(0) just before it polls, and they do not keep an
-- exiting worker alive. Without its patches, these cases pass trivially.
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

-- No timeout wakes the worker, so a semaphore that nginx does not notice stops the case.
local INIT = [[
  local semaphore = require "ngx.semaphore"
  local wait = semaphore.wait
  function semaphore.wait(self, seconds) return wait(self, seconds > 0.1 and 3600 or seconds) end
  function ngx.timer.every() return true end
  require("sediment.scheduler.poller").fallback_ms = 3600 * 1000
  store = assert(require("resty.sediment").open(ngx.config.prefix() .. "store"))
  kv, topic, done = assert(store:kv "t"), assert(store:topic "t"), semaphore.new()
]]

local RUN = [[
  location = /run { content_by_lua_block {
    ngx.req.read_body()
    ngx.print(tostring(select(2, pcall(assert(loadstring(ngx.req.get_body_data()))))))
  } }
]]

describe("nginx's event loop", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx
  local function run(code) return (nginx:get("/run", "--data-binary " .. scripts.quote(code))) end

  after_each(function()
    nginx:signal "TERM"
    -- The master outlives its workers, and may have replaced one that has exited.
    scripts.shell(("while [ -e '%s/nginx.pid' ]; do sleep 0.02; done"):format(nginx.folder))
    nginx:stop()
    support.cleanup()
  end)

  for _, body in ipairs { "", "ngx.sleep(0)" } do
    it("needs no other event between tasks that call '" .. body .. "'", function()
      nginx = server.start { workers = 1, init_worker = INIT, server = RUN }
      assert.equal("true", run([[
        for i = 1, 50 do assert(topic:append(i, "v")) end
        assert(assert(store:queue("t", { group = "g" })):work(function(task)
          ]] .. body .. [[
          if task.records[1].key == "50" then done:post(1) end
        end))
        return done:wait(1)
      ]]))
    end)
  end

  it("starts the background work that a zero-delay timer asks for", function()
    nginx = server.start { workers = 1, init_worker = INIT, server = RUN }
    assert.equal("true", run [[
      assert(store:kv("t", { follow = true }))
      ngx.sleep(0.05)
      ngx.timer.at(0, function() store.scheduler:spawn(function() done:post(1) end) end)
      return done:wait(1)
    ]])
  end)

  for name, read in pairs {
    iterator = "for _ in topic:records { follow = true, to = 20000 } do count() end",
    table = [[assert(store:table("t", { on_change = count }))]],
  } do
    it("lets an exiting worker finish a request whose " .. name .. " catches up", function()
      nginx = server.start { workers = 1, server = RUN, init_worker = [[
        store = assert(require("resty.sediment").open(ngx.config.prefix() .. "store"))
        topic = assert(store:topic("t", {}))
      ]] }
      assert.equal("20000", run([[
        local ffi, records = require "ffi", 0
        ffi.cdef "int kill(int, int);"
        local function count()
          records = records + 1
          if records == 1000 then ffi.C.kill(ngx.worker.pid(), 3) end -- SIGQUIT
        end
        for i = 1, 20000 do assert(topic:append(i, "v")) end
        ]] .. read .. [[
        return records
      ]]))
    end)
  end
end)
