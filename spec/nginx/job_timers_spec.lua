-- The timers in which nginx runs a job's functions.
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local INIT = [[
  store = assert(require("resty.sediment").open(ngx.config.prefix() .. "store"))
  input = assert(store:topic("in", {}))
  -- Copies the input to a topic with the group's name, and then calls `hook`.
  function copy(group, hook, on_done)
    local out
    return assert(store:job {
      group = group, topics = { "in" }, exactly_once = true, checkpoint = false, on_done = on_done,
      init = function(_, own) out = assert(own:topic(group, {})) end,
      on_record = function(record)
        assert(out:append(nil, record.value))
        if hook then hook(record.value) end
      end,
    })
  end
  function values(name)
    local all = {}
    for _, _, value in store:topic(name):records() do all[#all + 1] = value end
    return table.concat(all, " ")
  end
  function eventually(f)
    for _ = 1, 3000 do
      if f() then return end
      ngx.sleep(0.01)
    end
    error("timed out", 2)
  end
]]

local RUN = [[
  location = /run { content_by_lua_block {
    ngx.req.read_body()
    ngx.print(tostring(select(2, pcall(assert(loadstring(ngx.req.get_body_data()))))))
  } }
]]

describe("a job's functions in nginx", function()
  if server.missing then return it("run", function() pending(server.missing) end) end
  local nginx

  local function start(http)
    nginx = server.start { workers = 1, init_worker = INIT, server = RUN, http = http }
  end
  local function run(code) return (nginx:get("/run", "--data-binary " .. scripts.quote(code))) end

  after_each(function()
    nginx:stop()
    support.cleanup()
  end)

  for _, call in ipairs {
    "ngx.exit(0)", "pcall(ngx.exit, 500)",
    "ngx.thread.wait(ngx.thread.spawn(function() ngx.sleep(0.001) ngx.exit(444) end))",
  } do
    it("fail only their job with " .. call, function()
      start()
      assert.matches("^failed script [^|]*ngx.exit[^|]*|a|a b c|a b c$", run([[
        local good, bad = copy "good", copy("bad", function(v) if v == "b" then ]] .. call .. [[
        end end)
        assert(input:append(nil, "a") and bad:wait() and input:append(nil, "b"))
        local _, message, code = bad:wait()
        local state, kept = bad:stats().state, values "bad"
        assert(input:append(nil, "c") and good:wait())
        assert(store:metrics():find "sediment_job_failed{[^}]*bad[^}]*} 1")
        assert(bad:close() and copy("bad"):wait())
        return ("%s %s %s|%s|%s|%s"):format(state, code, message, kept, values "good", values "bad")
      ]]))
      assert.matches("^[^\n]*sediment: job .bad.: [^\n]*ngx.exit[^\n]*$", nginx:errors())
    end)
  end

  it("fail close with ngx.exit in on_done, and release the job", function()
    start()
    assert.equal("script", run [[
      local job = copy("g", nil, function() ngx.exit(0) end)
      assert(job:wait())
      local _, _, code = job:close()
      assert(input:append(nil, "a") and copy("g"):wait())
      return code
    ]])
  end)

  it("get new timers, and the old ones end", function()
    start()
    assert.equal("true", run [[
      local seen, count, alive = setmetatable({}, { __mode = "k" }), 0, 0
      local job = copy("g", function()
        if not seen[ngx.ctx] then seen[ngx.ctx], count = true, count + 1 end
        assert(ngx.thread.wait(ngx.thread.spawn(function() ngx.sleep(0.001) end)))
      end)
      eventually(function() return assert(input:append(nil, "v")) and count >= 4 end)
      assert(job:wait())
      collectgarbage()
      for _ in pairs(seen) do alive = alive + 1 end
      return alive <= 1 and ngx.timer.running_count() <= 3 and values "g" == values "in"
    ]])
    assert.equal("", nginx:errors())
  end)

  it("do not accumulate the memory of cosockets", function()
    start()
    local growth = run [[
      local function resident_kb()
        collectgarbage()
        local file = assert(io.open "/proc/self/status")
        return tonumber(file:read("*a"):match "RssAnon:%s*(%d+)"), file:close()
      end
      require("sediment.scheduler").RENEW_MS = 20
      local address = "unix:" .. ngx.config.prefix() .. "socket"
      local job = copy("g", function()
        for _ = 1, 4 do
          local socket = ngx.socket.tcp()
          assert(socket:connect(address) and socket:send "PUT /none HTTP/1.1\r\n\r\n")
          assert(socket:receive "*a" and socket:close())
        end
      end)
      local function round(count)
        for _ = 1, count / 100 do
          for _ = 1, 100 do assert(input:append(nil, "v")) end
          assert(job:wait())
          collectgarbage()
        end
        return (resident_kb())
      end
      local before = round(1000)
      return round(5000) - before
    ]]
    assert.is_true(assert(tonumber(growth), growth) < 4000, growth)
  end)

  it("do not keep the VM of a request with lua_code_cache off", function()
    nginx = server.start { workers = 1, server = RUN, http = "lua_code_cache off;" }
    assert.equal("true", run(INIT .. [[
      return copy("g", nil, function() ngx.log(ngx.ERR, "done") end):wait()
    ]]))
    for _ = 1, 3000 do
      if nginx:errors():find "done" then break end
      require("system").sleep(0.01)
    end
    assert.matches("done", nginx:errors())
  end)

  it("are reported as stopped if a table's callback ends the shared timer", function()
    start()
    assert.equal("true", run [[
      followed = store:table("in", { follow = true, on_change = function() ngx.exit(0) end })
      assert(input:append("k", "v"))
      eventually(function()
        local file = assert(io.open(ngx.config.prefix() .. "error.log"))
        return file:read("*a"):find "%[error%][^\n]*ngx.exit[^\n]*reload", file:close()
      end)
      return true
    ]])
  end)

  it("may replace ngx.ctx", function()
    start()
    assert.equal("a", run [[
      local job = copy("g", function() ngx.ctx = {} ngx.sleep(0.6) end)
      return assert(input:append(nil, "a") and job:wait()) and values "g"
    ]])
  end)

  it("wait visibly for a timer", function()
    start "lua_max_running_timers 2;"
    assert.equal("running a", run [[
      local is_held, is_released
      ngx.timer.at(0, function()
        is_held = true
        eventually(function() return is_released end)
      end)
      eventually(function() return is_held end)
      local job = copy "g"
      eventually(function() return job:stats().state == "retrying" end)
      assert(job:stats().code == "busy" and job:stats().error:find "lua_max_running_timers")
      is_released = true
      assert(input:append(nil, "a") and job:wait())
      return job:stats().state .. " " .. values "g"
    ]])
  end)

  it("do not keep a worker that never gets a timer for them", function()
    start "lua_max_running_timers 1;"
    assert.equal("busy", run [[
      local job = copy "g"
      eventually(function() return job:stats().state == "retrying" end)
      return job:stats().code
    ]])
    nginx:stop()
    assert.matches("lua_max_running_timers[^\n]*; stopped", nginx:errors())
  end)

  it("include on_done when the worker exits", function()
    start()
    assert.equal("true", run [[
      return copy("g", nil, function() ngx.sleep(0.01) ngx.log(ngx.ERR, "done") end):wait()
    ]])
    nginx:stop()
    assert.matches("^[^\n]*done[^\n]*$", nginx:errors())
  end)

  it("may close their job from a light thread, but not wait for it", function()
    start()
    assert.equal("true wait: a job cannot wait for itself a", run [[
      local job, closed, why
      job = copy("g", function()
        ngx.thread.wait(ngx.thread.spawn(function()
          why = select(2, pcall(job.wait, job, 1000))
          closed = job:close()
        end))
      end)
      assert(input:append(nil, "a"))
      eventually(function() return job:stats().state == "stopped" end)
      return ("%s %s %s"):format(closed, why, values "g")
    ]])
  end)

  it("get an error from close in other work that they await", function()
    start()
    assert.equal("timeout a", run [[
      require("sediment.scheduler.service").patience_ms = 50
      local job, code
      job = copy("g", function()
        ngx.timer.at(0, function() code = select(3, job:close()) end)
        eventually(function() return code end)
      end)
      assert(input:append(nil, "a"))
      eventually(function() return job:stats().state == "stopped" end)
      return code .. " " .. values "g"
    ]])
  end)
end)
