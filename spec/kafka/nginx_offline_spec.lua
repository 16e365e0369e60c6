-- Offline tables under schedulers, while the broker stands still.
local real = require "kafka.real"
local server = require "nginx.server"
local support = require "support"
local workers = require "kafka.workers"

describe("an offline table that follows", function()
  local dir, topic, name

  before_each(function()
    topic, name = workers.begin(), workers.name
    dir = support.path()
    assert(topic:append("a", "1"))
    local store = real.open { state_dir = dir, timeout_ms = 60000 }
    assert(store:table(name, { shared = true, offline = true }))
    real.close_all()
    assert(topic:append("a", "2"))
    real.stand_still()
  end)
  after_each(function()
    real.go_on()
    workers.finish()
  end)

  local OPEN = [[store = assert(require("resty.sediment").open(%q,
    { state_dir = %q, timeout_ms = 1000, readonly = %s }))]]
  local TABLE = [[
    state = assert(store:table(%q, { shared = true, offline = true, follow = true }))
    ngx.log(ngx.ERR, "opened with ", state:get "a", " ", tostring(state:stats().offline))
    ngx.timer.every(0.1, function()
      if state:get "a" == "2" and not is_logged then
        is_logged = true
        ngx.log(ngx.ERR, "caught up")
      end
    end)]]

  local function has_logged(nginx, text)
    return real.await(60, function() return select(2, nginx:log():gsub(text, "")) >= 2 end)
  end

  for phase, readonly in pairs { init = false, init_worker = true } do
    it("starts in each worker, with a store from " .. phase, function()
      if server.missing then return pending(server.missing) end
      local open = OPEN:format(real.PATH, dir, tostring(readonly))
      local conf = { workers = 2, init_worker = open .. TABLE:format(name) }
      if phase == "init" then
        conf.http = ("init_by_lua_block { %s store:topic(%q, {}) }"):format(open, name)
        conf.init_worker = TABLE:format(name)
      end
      local nginx = workers.serve(conf)
      assert(has_logged(nginx, "opened with 1 true"), nginx:log())
      assert.equal("1 true", workers.run [[
        return state:get "a" .. " " .. tostring(state:stats().age_ms > 0)]])
      real.go_on()
      assert(has_logged(nginx, "caught up"), nginx:log())
    end)
  end

  it("starts under luv", function()
    if not pcall(require, "luv") then return pending "needs luv" end
    local pipe = support.launch(dir .. "luv.lua", [[
      local uv = require "luv"
      local store = assert(require("sediment").open(arg[1],
        { state_dir = arg[2], timeout_ms = 1000, scheduler = "luv" }))
      local options = { shared = true, offline = true, follow = true }
      local state = assert(store:table(arg[3], options))
      io.stdout:write("a=", state:get "a", "\n")
      io.stdout:flush()
      uv.new_timer():start(50, 50, function() if state:get "a" == "2" then os.exit(0) end end)
      uv.new_timer():start(100000, 0, function() os.exit(1) end)
      uv.run()]], real.PATH, dir, name)
    assert.equal("a=1", pipe:read "*l")
    real.go_on()
    assert.matches("status 0", pipe:read "*a")
  end)
end)
