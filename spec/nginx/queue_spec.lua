-- Work queues in nginx.
local disk = require "disk"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local INIT = [[
  store = assert(require("resty.sediment").open(ngx.config.prefix() .. "store"))
  input, out = assert(store:topic("in", {})), assert(store:topic("out", {}))
  function open(options)
    options.group = "g"
    queue = assert(store:queue("in", options))
    return queue
  end
  function fill(count)
    for i = 1, count do assert(input:append(nil, i)) end
  end
  -- Acknowledges a task, and appends VALUE@ATTEMPT to `out`.
  function finish(task)
    return store:transaction(function(tx)
      tx:append(out, nil, task.records[1].value .. "@" .. task.attempt)
      tx:ack(task)
    end)
  end
  function values(name)
    local all = {}
    for _, _, value in assert(store:topic(name)):records() do all[#all + 1] = value end
    table.sort(all)
    return table.concat(all, " ")
  end
  function eventually(f)
    for _ = 1, 5000 do
      if f() then return end
      ngx.sleep(0.01)
    end
    error("timed out", 2)
  end
  function is_drained()
    local stats = assert(queue:stats())
    return stats.backlog + stats.leased + stats.waiting == 0
  end
  function drained()
    eventually(is_drained)
    return values "out"
  end
  function exists(name)
    local file = io.open(ngx.config.prefix() .. name)
    return file and file:close()
  end
]]

local RUN = [[
  location = /run { lua_check_client_abort on; content_by_lua_block {
    ngx.req.read_body()
    local _, result = pcall(assert(loadstring(ngx.req.get_body_data())))
    ngx.print(tostring(result))
  } }
]]

describe("a queue in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx

  local function start(init, conf)
    conf = conf or {}
    conf.workers, conf.init_worker, conf.server = conf.workers or 1, INIT .. (init or ""), RUN
    nginx = server.start(conf)
  end
  local function body(code) return "--data-binary " .. scripts.quote(code) end
  local function run(code) return (nginx:get("/run", body(code))) end

  local function eventually(f)
    local deadline = os.time() + 50
    while not f() do
      assert(os.time() < deadline, nginx:log())
      scripts.shell "sleep 0.02"
    end
  end
  local function has_exited(pid) return nginx:log():find("process " .. pid .. " exited") end

  after_each(function()
    disk.write(nginx.folder .. "/go", "")
    nginx:stop()
    support.cleanup()
  end)

  it("ends each record once through kills and reloads", function()
    start([[assert(open { lease_ms = 500 }:work(function(task)
      ngx.sleep(0.02)
      finish(task)
    end, { concurrency = 4, shutdown_ms = 100 }))]], { workers = 4 })
    for round = 1, 6 do
      assert.equal("nil", run(([[local before = out:latest()
        for i = 1, 100 do assert(input:append(nil, %d + i)) end
        eventually(function() return out:latest() > before end)]]):format(round * 100 - 100)))
      if round % 3 == 0 then nginx:reload() else nginx:kill_worker(round % 4 + 1) end
    end
    local found, expected = {}, {}
    eventually(function() return run "return out:latest() >= 600" == "true" end)
    for value in run("return drained()"):gmatch "(%d+)@" do found[#found + 1] = tonumber(value) end
    table.sort(found)
    for i = 1, 600 do expected[i] = i end
    assert.same(expected, found)
    assert.equal("", run "return values 'in.g.dead'")
  end)

  it("fails a function at its time limit, and lets an operator run or cancel its task", function()
    start [[assert(open { backoff_ms = "1h" }:work(function(task)
      if task.attempt > 1 then return finish(task) end
      eventually(function() return is_released end)
      late = (late or "") .. select(3, finish(task)) .. " "
    end, { time_limit_ms = 50 }))]]
    assert.matches("^the function has not returned within time_limit_ms", run [[fill(2)
      eventually(function() return #queue:tasks { state = "waiting" } == 2 end)
      is_released = true
      eventually(function() return late == "fenced fenced " end)
      return queue:tasks()[1].error]])
    assert.equal("2@2", run [[
      assert(queue:cancel { offset = 0 }.waiting == 1 and queue:run { offset = 1 }.waiting == 1)
      return drained()]])
  end)

  it("frees no further place while 64 overdue functions are running", function()
    start [[fill(66)
      started = 0
      assert(open { attempts = 1 }:work(function()
        started = started + 1
        local is_first = started == 1
        eventually(function() return is_released and is_first or started == 66 end)
      end, { time_limit_ms = 1 }))]]
    assert.equal("65 66", run [[
      eventually(function() return queue:stats().dead_letters == 65 end)
      ngx.sleep(0.1)
      local before = started
      is_released = true
      eventually(is_drained)
      return before .. " " .. started]])
  end)

  it("stays paused over a reload, and then runs each key's latest record", function()
    start([[kv = assert(store:kv "kv")
      queue = assert(store:queue("kv", { group = "h", latest = true }))
      assert(queue:work(finish, { concurrency = 4 }))]], { workers = 2 })
    local pid = run [[assert(queue:pause())
      for i = 1, 9 do assert(kv:put(i % 3, i, { delay = { time = ngx.now() * 1000 + 20 } })) end
      assert(kv:delete(0))
      return ngx.worker.pid()]]
    nginx:reload()
    eventually(function() return has_exited(pid) end)
    assert.equal("2 0", run "ngx.sleep(0.1) return #queue:tasks() .. ' ' .. out:latest()")
    assert.equal("7@1 8@1", run [[assert(queue:resume())
      eventually(function() return not queue:tasks()[1] end)
      return values "out"]])
  end)

  it("commits the first run of a task that has outlasted its lease", function()
    start [[fill(1)
      assert(open {}:work(function(task)
        assert(queue:extend(task, 0))
        second = assert(queue:take())
        assert(finish(task))
      end))]]
    assert.equal("1@1 fenced", run [[eventually(function() return out:latest() > 0 end)
      return drained() .. " " .. select(3, finish(second))]])
  end)

  it("gives each task an empty ngx.ctx", function()
    start [[fill(3)
      assert(open {}:work(function(task)
        ngx.ctx.value = ngx.ctx.value or task.records[1].value
        assert(out:append(nil, ngx.ctx.value))
      end))]]
    assert.equal("1 2 3", run "return drained()")
  end)

  it("hands tasks over when nginx closes the worker's Lua state at a fast stop", function()
    start [[assert(open { attempts = 1 }:work(function(task)
      has_started = true
      if not exists "new" then ngx.sleep(1000) end
      assert(finish(task))
    end, { shutdown_ms = 0 }))]]
    assert.equal("nil", run "fill(1) eventually(function() return has_started end)")
    disk.write(nginx.folder .. "/new", "")
    nginx:kill_worker(1, "TERM")
    assert.equal("1@1", run "return drained()")
  end)

  it("runs a task that may have crashed its worker beside none of another queue", function()
    start()
    assert.equal("1@2 other@1", run [[fill(1)
      assert(open { attempts = 2, lease_ms = 1 }:take())
      ngx.sleep(0.01)
      local is_running, other = false, assert(store:topic("other", {}))
      assert(store:queue("other", { group = "g" }):work(function(task)
        assert(not is_running and finish(task))
      end))
      assert(open { attempts = 2 }:work(function(task)
        is_running = true
        assert(other:append(nil, "other"))
        ngx.sleep(0.1)
        is_running = false
        assert(finish(task))
      end))
      eventually(function() return out:latest() == 2 end)
      return drained()]])
  end)

  it("lets the first worker finish a task that another has taken since the hand-over", function()
    start()
    assert.equal("1@1 fenced", run [[fill(1)
      local old, has_started, is_taken = open {}, false, false
      assert(old:work(function(task)
        has_started = true
        eventually(function() return is_taken end)
        assert(finish(task))
      end, { shutdown_ms = 0 }))
      eventually(function() return has_started end)
      assert(old:close())
      local task = assert(open {}:take { timeout_ms = 50000 })
      is_taken = true
      return drained() .. " " .. select(3, finish(task))]])
  end)

  it("does not take tasks that failed or were handed over for the cause of a crash", function()
    start()
    assert.equal("1@3 2@3", run [[fill(2)
      local running, is_new = 0, false
      local function handle(task)
        if task.attempt < 3 then error "down" end
        local was_new = is_new
        running = running + 1
        eventually(function() return running == 4 end)
        return was_new and finish(task), "handed over"
      end
      assert(open { backoff_ms = 0 }:work(handle, { concurrency = 2, shutdown_ms = 0 }))
      eventually(function() return running == 2 end)
      is_new = queue:close()
      assert(open {}:work(handle, { concurrency = 2 }))
      return drained()]])
  end)

  for name, main in pairs { [""] = "", [", with a timeout"] = "worker_shutdown_timeout 300ms;" } do
    it("hands tasks over at a reload without using an attempt" .. name, function()
      start([[local is_old = not exists "new"
        running = 0
        assert(open { lease_ms = "1h", attempts = 1 }:work(function(task)
          running = running + 1
          while is_old and not exists "go" do ngx.sleep(0.01) end
          if not is_old then finish(task) end
        end, { concurrency = 3, shutdown_ms = 50 }))]], { main = main })
      assert.equal("nil", run "fill(3) eventually(function() return running == 3 end)")
      local old = nginx.pids[1]
      disk.write(nginx.folder .. "/new", "")
      nginx:reload()
      assert.equal("1@1 2@1 3@1", run "return drained()")
      disk.write(nginx.folder .. "/go", "")
      eventually(function() return has_exited(old) end)
      assert.equal("1@1 2@1 3@1|", run "return values 'out' .. '|' .. values 'in.g.dead'")
      assert.equal("", nginx:errors())
    end)
  end

  it("lets a task finish in the old worker within shutdown_ms", function()
    start [[assert(open { lease_ms = "1h" }:work(function(task)
      assert(out:append(nil, "began"))
      eventually(ngx.worker.exiting)
      ngx.sleep(0.05)
    end, { shutdown_ms = "1h" }))]]
    assert.equal("nil", run "fill(1) eventually(function() return out:latest() == 1 end)")
    nginx:reload()
    assert.equal("began", run "return drained()")
    assert.equal("", nginx:errors())
  end)

  it("renews the lease of a slow task", function()
    start()
    assert.equal("1@1", run [[
      assert(open { lease_ms = 150 }:work(function(task)
        local first = task.deadline
        eventually(function() return task.deadline > first + 600 end)
        assert(finish(task))
      end))
      fill(1)
      return drained()]])
    assert.equal("", nginx:errors())
  end)

  it("reaches its concurrency, and does not exceed it", function()
    start()
    assert.equal("5 60", run [[
      local running, most, count = 0, 0, 0
      assert(open {}:work(function()
        running, count = running + 1, count + 1
        most = math.max(most, running)
        eventually(function() return most >= 5 end)
        ngx.sleep(0.005)
        running = running - 1
      end, { concurrency = 5 }))
      fill(60)
      drained()
      return most .. " " .. count]])
  end)

  local DEADLY = [[
    function deadly(task)
      ngx.sleep(0.02)
      if task.records[1].value == "3" then os.execute("kill -9 " .. ngx.worker.pid()) end
      ngx.sleep(0.02)
      finish(task)
    end
  ]]

  for attempts = 2, 3 do
    it(("buries only the record that kills its worker, in %d attempts"):format(attempts), function()
      start(DEADLY .. ([[assert(open { lease_ms = 1000, attempts = %d }
        :work(deadly, { concurrency = 8 }))]]):format(attempts))
      local held = assert(io.open(nginx.folder .. "/events", "r+"))
      finally(function() held:close() end)
      run "fill(20)"
      nginx:started(attempts)
      assert.equal("19 3", run "drained() return out:latest() .. ' ' .. values 'in.g.dead'")
    end)
  end

  it("runs a suspect task alone, however long ago its lease ended", function()
    start()
    assert.equal("1@2 beside 0, 2@3 beside 0", run [[
      fill(2)
      open { lease_ms = "1h", attempts = 3 }
      local first, second = assert(queue:take()), assert(queue:take())
      assert(queue:extend(second, 0))
      second = assert(queue:take { timeout_ms = 50000 })
      assert(queue:extend(first, 0) and queue:extend(second, 0))
      ngx.sleep(1.1)
      local running, seen = 0, {}
      assert(open { lease_ms = 1000, attempts = 3 }:work(function(task)
        seen[#seen + 1] = ("%s@%d beside %d"):format(task.records[1].value, task.attempt, running)
        running = running + 1
        ngx.sleep(0.02)
        running = running - 1
      end, { concurrency = 8 }))
      drained()
      return table.concat(seen, ", ")]])
  end)

  for _, call in ipairs { "ngx.exit(0)", "pcall(ngx.exit, 500)" } do
    it("fails only the task that calls " .. call, function()
      start()
      assert.matches("^1@1 3@1 4@1|2|.*ngx.exit", run([[
        assert(open { attempts = 2, backoff_ms = 0 }:work(function(task)
          ngx.sleep(0.01)
          if task.records[1].value == "2" then ]] .. call .. [[ end
          assert(finish(task))
        end, { concurrency = 2 }))
        fill(4)
        local done, reason = drained(), nil
        for _, header in ipairs((select(5, store:topic("in.g.dead"):records()()))) do
          if header[1]:find "message$" then reason = header[2] end
        end
        return done .. "|" .. values "in.g.dead" .. "|" .. reason]]))
    end)
  end

  for limit, hold in pairs {
    running = 'while not exists "go" do ngx.sleep(0.01) end',
    pending = 'if not exists "go" then ngx.timer.at(0.01, hold) end',
  } do
    it(("uses no attempt while lua_max_%s_timers is reached"):format(limit), function()
      start([[assert(open { attempts = 1 }:work(finish, { concurrency = 2 }))]],
        { http = ("lua_max_%s_timers 8;"):format(limit) })
      assert.equal("0@1", run "input:append(nil, 0) return drained()")
      assert.equal("nil", run([[local function hold() ]] .. hold .. [[ end
        for _ = 1, 5 do
          for _ = 1, 8 do ngx.timer.at(0, hold) end
          ngx.sleep(0.01)
        end
        fill(3)]]))
      eventually(function() return nginx:log():find "sediment: queue[^\n]*cannot start a timer" end)
      disk.write(nginx.folder .. "/go", "")
      assert.equal("0@1 1@1 2@1 3@1", run "return drained()")
    end)
  end

  it("serves requests during a backlog whose function never yields", function()
    start()
    assert.equal("true", run [[
      local count = 0
      fill(300)
      assert(open {}:work(function()
        local began = os.clock()
        repeat until os.clock() - began > 0.001
        count = count + 1
      end, { concurrency = 4 }))
      local last, longest = 0, 0
      while count < 300 do
        local socket = ngx.socket.tcp()
        assert(socket:connect("unix:" .. ngx.config.prefix() .. "socket"))
        assert(socket:send "GET /none HTTP/1.0\r\n\r\n" and socket:receive "*a")
        last, longest = count, math.max(longest, count - last)
      end
      return longest < 150 or longest]])
  end)

  it("takes with a timeout in a request", function()
    start "open {}"
    assert.equal("nil", run "return queue:take { timeout_ms = 20 }")
    local waiter = nginx:begin("/run", body [[is_waiting = true
      return finish(assert(queue:take { timeout_ms = 50000 }))]])
    assert.equal("1@1", run "eventually(function() return is_waiting end) fill(1) return drained()")
    assert.equal("true", waiter:read "*a")
    waiter:close()
  end)

  it("leases nothing to a request that was aborted while it waited", function()
    start("open { lease_ms = '1h' }", { http = "error_log info.log info;" })
    assert.equal("1@1", run [[
      local code = "is_waiting = true queue:take { timeout_ms = 50000 } has_returned = true"
      local socket = ngx.socket.tcp()
      assert(socket:connect("unix:" .. ngx.config.prefix() .. "socket"))
      assert(socket:send { "POST /run HTTP/1.0\r\nContent-Length: ", #code, "\r\n\r\n", code })
      eventually(function() return is_waiting end)
      socket:close()
      eventually(function()
        local log = assert(io.open(ngx.config.prefix() .. "info.log"))
        return log:read("*a"):find "prematurely closed", log:close()
      end)
      ngx.thread.spawn(function() ngx.sleep(0.02) fill(1) end)
      assert(finish(assert(queue:take { timeout_ms = 50000 })) and not has_returned)
      return drained()]])
  end)

  it("does not keep an idle worker from exiting", function()
    start [[require("sediment.scheduler.poller").fallback_ms = 1e9
      assert(open { lease_ms = "1h" }:work(finish, { concurrency = 100, shutdown_ms = "1h" }))]]
    assert.equal("1@1", run "fill(1) return drained()")
    local old = nginx.pids[1]
    nginx:reload()
    eventually(function() return has_exited(old) end)
    assert.equal("", nginx:errors())
  end)

  it("closes from a request and from its own function", function()
    start()
    assert.equal("1@1 2@1", run [[
      local has_closed
      assert(open { lease_ms = "1h" }:work(function(task)
        assert(queue:close() and finish(task))
        has_closed = true
      end, { shutdown_ms = "1h" }))
      fill(2)
      eventually(function() return has_closed end)
      local has_begun
      assert(open { lease_ms = "1h" }:work(function(task)
        has_begun = true
        ngx.sleep(0.05)
        assert(finish(task))
      end, { shutdown_ms = "1h" }))
      eventually(function() return has_begun end)
      assert(queue:close())
      return values "out"]])
    assert.equal("", nginx:errors())
  end)
end)
