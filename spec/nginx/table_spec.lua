local disk = require "disk"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"
local suspended = require "suspended"

describe("a table in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx, path, store, topic

  before_each(function() path, store, topic = support.begin { retention_ms = -1 } end)
  after_each(function()
    nginx:stop()
    support.cleanup()
  end)

  local function start(init, workers)
    nginx = server.start {
      workers = workers or 1,
      http = "lua_max_running_timers 4;",
      init_worker = ([[store = require("resty.sediment").open(%q)
        function eventually(f) for _ = 1, 3000 do if f() then return true end ngx.sleep(0.01) end
        end ]]):format(path) .. init,
      server = [[location / { content_by_lua_block {
        ngx.req.read_body()
        ngx.print(assert(loadstring(ngx.req.get_body_data()))())
      } }]],
    }
  end

  local function run(text, url, options)
    return nginx:get(url or "/", (options or "") .. " --data-binary " .. scripts.quote(text))
  end

  for _, shared in ipairs { "false", "true" } do
    it("follows appends and deletions with shared = " .. shared, function()
      start(([[for i = 1, 10 do state = store:table("t", { follow = true, shared = %s }) end]])
        :format(shared))
      topic:append("a", "1")
      assert.equal("true", run [[return eventually(function() return state:get "a" end)]])
      topic:delete_records(1)
      assert.equal("true", run [[return eventually(function() return not state:get "a" end)]])
      assert.equal("true", run "return (state:close())")
      nginx:stop()
      assert.equal("", nginx:errors())
    end)

    it("shows a batch to a request that on_change wakes, with shared = " .. shared, function()
      start(([[changed = require("ngx.semaphore").new()
        local function post() changed:post(1) end
        state = store:table("t", { follow = true, shared = %s, on_change = post })]])
        :format(shared))
      assert.equal("0", run [[local stale = 0
        for version, size in ipairs { 1, 2, 500, 5000, 1 } do
          local batch = {}
          for i = 1, size do batch[i] = { key = "k" .. i, value = tostring(version) } end
          assert(store:topic("t"):append_batch(batch))
          for _ = 1, size do
            assert(changed:wait(30))
            if state:get("k" .. size) ~= tostring(version) then stale = stale + 1 end
          end
        end
        return stale]])
    end)

    if shared == "false" then
      it("shows no value of a short update before on_change has completed it", function()
        start [[local function complete(_, value) value.is_complete = true end
          state = store:table("t", {
            follow = true, format = "json", decode = function(v) return v end, on_change = complete,
          })]]
        assert.equal("0", run [[local incomplete = 0
          for i = 1, 600 do
            assert(store:topic("t"):append("k" .. i, "{}"))
            repeat ngx.sleep(0.001) until state:get("k" .. i)
            if not state:get("k" .. i).is_complete then incomplete = incomplete + 1 end
          end
          return incomplete]])
      end)

      it("shows no value of a short update while on_change yields to complete it", function()
        start [[local function complete(_, value)
            ngx.sleep(0.005)
            value.is_complete = true
          end
          state = store:table("t", {
            follow = true, format = "json", decode = function(v) return v end, on_change = complete,
          })]]
        assert.equal("true", run [[assert(store:topic("t"):append("k", "{}"))
          repeat ngx.sleep(0.001) until state:get "k"
          return state:get("k").is_complete]])
      end)

      it("lets other requests run while on_change reports the keys that were removed", function()
        start [[calls = 0
          local function count() calls = calls + 1 end
          state = store:table("t", { follow = true, on_change = count })]]
        assert.equal("true", run [[local topic, batch = store:topic "t", {}
          for i = 1, 50000 do batch[i] = { key = "k" .. i, value = "" } end
          assert(topic:alter { cleanup_policy = "compact,delete" })
          assert(topic:append_batch(batch))
          repeat ngx.sleep(0.001) until calls == 50000
          assert(topic:delete_records(49990))
          repeat ngx.sleep(0.001) until calls > 50000
          return calls < 99990]])
      end)

      it("continues with on_change in a topic that is recreated with fewer partitions", function()
        start [[assert(store:topic("t"):alter { partitions = 4 })
          state = store:table("t", { follow = true, on_change = function() end })]]
        assert.equal("1", run [[assert(store:delete_topic "t")
          assert(store:topic("t", { cleanup_policy = "compact" }):append("new", "1"))
          for _ = 1, 2000 do
            if not state:get "new" then ngx.sleep(0.01) end
          end
          return state:get "new"]])
      end)

      it("shows no part of a batch whose request was aborted in a callback", function()
        start [[pause_s, seen = 30, {}
          local function read() seen[#seen + 1] = state:get "a" end
          local function pause(text)
            if text == "2" then
              assert(ngx.timer.at(0, read))
              ngx.sleep(pause_s)
            end
            return text
          end
          state = store:table("t", { decode = pause, on_change = function() end })]]
        assert.equal("0 1 2", run [[local batch = {}
          for i, key in ipairs { "a", "b" } do batch[i] = { key = key, value = tostring(i) } end
          assert(store:topic("t"):append_batch(batch))
          local is_aborted
          assert(ngx.timer.at(0, function()
            ngx.thread.spawn(function() state:update() end)
            is_aborted = true
            ngx.exit(0)
          end))
          repeat ngx.sleep(0.001) until is_aborted
          pause_s = 0.001
          assert(state:update())
          return #seen .. " " .. state:get "a" .. " " .. state:get "b"]])
      end)

      it("lets decode see what on_change has done for the earlier records", function()
        start [[local calls = 0
          state = store:table("t", {
            follow = true,
            decode = function() return calls end,
            on_change = function() calls = calls + 1 end,
          })]]
        assert.equal("499", run [[local batch = {}
          for i = 1, 500 do batch[i] = { key = "k" .. i, value = ("x"):rep(500) } end
          assert(store:topic("t"):append_batch(batch))
          repeat ngx.sleep(0.001) until state:get "k500"
          return state:get "k500"]])
      end)
    end

    it("follows in an old worker, which still exits, with shared = " .. shared, function()
      start(([[function follow()
        local seen = {}
        local function note(_, new) seen.value = new end
        seen.state = store:table("t", { follow = true, shared = %s, on_change = note })
        return seen
      end
      early = follow()]]):format(shared))
      local request = nginx:begin("/", "--data-binary " .. scripts.quote [[
        ngx.say "begun"
        ngx.flush(true)
        assert(eventually(ngx.worker.exiting))
        local late = follow()
        for _, value in ipairs { "a", "b", "c" } do
          store:topic("t"):append("k", value)
          assert(eventually(function() return early.value == value and late.value == value end))
        end
        return early.state:get "k" .. late.state:get "k"]])
      assert.equal("begun", request:read "*l")
      nginx:reload()
      assert.equal("cc", request:read "*a")
      request:close()
      nginx:stop()
      assert.equal("", nginx:errors())
    end)

    it("increments in the log phase of four workers with shared = " .. shared, function()
      nginx = server.start {
        workers = 4,
        init_worker = ([[state = require("resty.sediment").open(%q):table("t", { shared = %s })]])
          :format(path, shared),
        server = [[location / { return 200; log_by_lua_block {
          local n = assert(state:incr("n", 1, { init = 0, ttl = "1d" }))
          assert(state:add("seen" .. n, "1", { ttl = "1d" }) and state:expire("seen" .. n, "1ms"))
        } }]],
      }
      nginx:get("/[1-200]", "-Z --parallel-immediate")
      nginx:stop()
      assert.equal("", nginx:errors())
      support.now = require("sediment").now() + 1
      assert.equal("n=200", require("state").contents(assert(support.open(path):table "t")))
    end)

    it("commits whole transactions of aborted requests with shared = " .. shared, function()
      start(([[state = store:table("t", { shared = %s })
        events = store:topic("events", {})]]):format(shared), 4)
      run([[local function add(tx)
        local n = (tx:get(state, "n") or 0) + 1
        tx:append(events, nil, n)
        ngx.sleep(0.001)
        tx:put(state, "n", n)
      end
      local victim = ngx.thread.spawn(function() store:transaction(add, { sync = true }) end)
      ngx.sleep(ngx.var.connection % 4 / 1000)
      ngx.thread.kill(victim)
      assert(store:transaction(add, { sync = true }))
      return ""]], "/[1-30]", "-Z --parallel-immediate")
      nginx:stop()
      assert.equal("", nginx:errors())
      local events = support.collect(store:topic("events"):records())
      for i, record in ipairs(events) do assert.equal(tostring(i), record.value) end
      assert(#events >= 30)
      assert.equal(#events, tonumber(store:table("t"):get "n"))
    end)

    it("counts in four workers with shared = " .. shared, function()
      start(([[state = store:table("t", { format = "json", shared = %s })]]):format(shared), 4)
      run([[repeat
        local n, offset = state:entry "n"
        ngx.sleep(0.001)
      until state:put("n", (n or 0) + 1, { if_offset = offset or false, sync = true })
      return ""]], "/[1-30]", "-Z --parallel-immediate")
      assert.equal("30", run [[state:update() return state:get "n"]])
      assert.equal("", nginx:errors())
    end)
  end

  it("delivers again what the transaction of an exited request has polled", function()
    for i = 1, 4 do topic:append(i, "v") end
    start [[consumer = store:consumer { group = "g", topics = { "t" } }]]
    for _, after in ipairs { "return consumer:poll({ max = 2 })[1].key", [[
      return select(2, store:transaction(function() return consumer:poll()[1].key end))]]
    } do
      run [[consumer:seek("t", 0, 0)
        store:transaction(function() consumer:poll { max = 2 } ngx.exit(400) end)]]
      assert.equal("1", run(after))
    end
  end)

  it("reports changes in each of four workers, and is clean once they have exited", function()
    start([[state = store:table("t", { shared = true, follow = true, on_change = function(key, new)
      ngx.log(ngx.WARN, "changed ", key, " to ", new)
    end })]], 4)
    assert.equal("b 2 1", run [[local watcher = state:watch { prefix = "b" }
      ngx.timer.at(0.01, function() assert(state:put("a", 1) and state:put("b", 2)) end)
      local key, value, offset = watcher:poll()
      return key .. " " .. value .. " " .. offset]])
    assert(topic:append("a", nil))
    while select(2, nginx:log():gsub("changed a to nil", "")) < 4 do run "ngx.sleep(0.01)" end
    assert(store:close())
    nginx:stop()
    assert.equal("", nginx:errors())
    local file = disk.read(path .. "/" .. require("state").snapshots(path)[1])
    assert.equal(("\0"):rep(16), file:sub(17, 32))
  end)

  it("repeats the call of on_change in which a request was aborted", function()
    start [[calls = {}
      state = store:table("t", { shared = true, on_change = function(key)
        calls[#calls + 1] = key
        if #calls == 1 then ngx.sleep(1000) end
      end })]]
    assert(topic:append("a", "1") and topic:append("b", "1"))
    run [[ngx.thread.spawn(state.update, state) ngx.exit(200)]]
    assert.equal("a a b", run [[assert(state:update()) return table.concat(calls, " ")]])
  end)

  it("leaves a long backlog of on_change to the background where it cannot yield", function()
    for i = 1, 5000 do topic:append(i, "v") end
    assert(store:table("t", { shared = true }))
    start [[package.loaded["resty.sediment.phase"].can_block = function() return false end
      calls = 0
      state = store:table("t", { shared = true, on_change = function() calls = calls + 1 end })
      at_open = calls]]
    assert.equal("true", run [[return at_open < 2000
      and eventually(function() return calls == 5000 end)]])
  end)

  it("serves other requests while it reads the log", function()
    start "applied = 0"
    for i = 1, 100000 do topic:append(i, "v") end
    assert.equal("true", run [[
      local address, socket = ngx.var.server_addr, ngx.socket.tcp()
      if address:find "^unix:" then assert(socket:connect(address))
      else assert(socket:connect(address, tonumber(ngx.var.server_port))) end
      socket:send "POST / HTTP/1.0\r\nContent-Length: 14\r\n\r\nreturn applied"
      store:table("t", { follow = true, on_change = function() applied = applied + 1 end })
      return tonumber(socket:receive("*a"):match "%d+$") < 100000]])
    assert.not_matches("[warn]", nginx:log():gsub("[^\n]*global Lua variable", ""), 1, true)
  end)

  it("does not repeat long work in each call that cannot yield", function()
    for i = 1, 200000 do topic:append(i, "v") end
    start [[package.loaded["resty.sediment.phase"].can_block = function() return false end
      state = assert(store:table("t", { shared = true }))
      local methods, steps = getmetatable(state.map).__index, 0
      local step = methods.step
      function methods.step(...) steps = steps + 1 return step(...) end
      code = select(3, state:update())
      result = code .. " " .. steps]]
    assert.equal("busy 1", run "return result")
  end)

  it("leaves a long build to the background, and reads wait for it", function()
    for i = 1, 100000 do topic:append(i, "v") end
    start [[package.loaded["resty.sediment.phase"].can_block = function() return false end
      state = assert(store:table("t", { shared = true }))
      ngx.timer.at(0, function()
        local ticks = 0
        ngx.thread.spawn(function() while not result do ngx.sleep(0.001) ticks = ticks + 1 end end)
        result = state:get(100000) .. " " .. tostring(ticks > 0)
      end)]]
    assert.equal("v true", run "eventually(function() return result end) return result")
    assert.equal("", nginx:errors())
  end)

  for _, shared in ipairs { "false", "true" } do
    it("opens inside require, whatever its size, with shared = " .. shared, function()
      for i = 1, 30000 do topic:append(i, "v") end
      start ""
      assert.equal("30001", run(([[package.preload.settings = function()
          local state = assert(store:table("t", { shared = %s, follow = true }))
          assert(state:put("a", "1", { sync = true }))
          return state
        end
        return require("settings"):count()]]):format(shared)))
    end)
  end

  it("can be maintained under the resty command", function()
    start "ngx.config.is_console = true"
    assert.equal("0", run [[return assert(store:maintain()).failed]])
  end)

  it("is complete when the worker has started", function()
    for i = 1, 100000 do topic:append(i, "v") end
    start([[state = assert(store:table("t", { shared = true })) first = state:get(100000)]], 2)
    assert.equal("v", run "return first")
  end)

  it("starts, reads and writes while a suspended process holds its lock", function()
    topic:append("a", "1")
    local holder = suspended.in_table(path)
    finally(holder.kill)
    start [[state = assert(store:table("t", { shared = true, follow = true }))
      first = state:get "a"]]
    assert.equal("1", run "return first")
    assert.equal("2 locked", run [[assert(state:put("a", "2"))
      return state:get "a" .. " " .. state:stats().note_code]])
    holder.kill()
    assert.equal("true", run [[return eventually(function() return not state:stats().note end)]])
    assert.equal("2", run [[return state:get "a"]])
  end)

  for _, shared in ipairs { "false", "true" } do
    it("follows a recreated topic with shared = " .. shared, function()
      topic:append("a", "old")
      topic:append("b", "old")
      start(([[state = store:table("t", { follow = true, shared = %s })]]):format(shared))
      assert.equal("0", run [[return (select(2, state:entry "a"))]])
      assert(store:delete_topic "t")
      topic = assert(store:topic("t", { partitions = 2, retention_ms = -1 }))
      topic:append("a", "new", { partition = 0 })
      assert.equal("true", run [[return eventually(function()
        return state:get "a" == "new" and not state:get "b" end)]])
      assert.equal("conflict", run [[return select(3, state:put("a", "x", { if_offset = 0 }))]])
      assert.equal("2", run [[assert(state:put("c", "1", { sync = true })) return state:count()]])
      topic:append("d", "1")
      assert.equal("true", run [[return eventually(function() return state:get "d" end)]])
    end)
  end

  describe("whose update is abandoned", function()
    local INIT = [[collectgarbage "stop"
      state = store:table("t", { on_change = function(key)
        if key == "slow" then entered = true ngx.sleep(1000) end
      end })]]

    for name, text in pairs {
      ["by a request that exits"] = [[ngx.thread.spawn(state.put, state, "slow", "1")
        ngx.exit(204)]],
      ["by a killed thread"] = [[ngx.thread.kill(ngx.thread.spawn(state.put, state, "slow", "1"))
        assert(state:put("own", "1"))]],
    } do
      it("is free at once: " .. name, function()
        start(INIT)
        run(text, "/", "-m 30")
        assert.equal("true 1", run([[assert(state:put("a", "1"))
          return tostring(entered) .. " " .. state:get "slow"]], "/", "-m 30"))
      end)
    end

    it("is freed if a timer that lives on has killed it", function()
      start 'collectgarbage "stop" state = store:table("t", { follow = false })'
      for i = 1, 5000 do topic:append(i, "v") end
      run [[ngx.timer.at(0, function()
        ngx.thread.kill(ngx.thread.spawn(state.update, state))
        killed_at = state:count()
        while not ngx.worker.exiting() do ngx.sleep(0.05) end
      end) return eventually(function() return killed_at end)]]
      assert.equal("true 5000", run([[assert(state:update())
        return tostring(killed_at < 5000) .. " " .. state:count()]], "/", "-m 30"))
    end)
  end)

  it("leaves no waiter behind a request that was cut off", function()
    start 'collectgarbage "stop" state = store:table "t"'
    run [[ngx.thread.spawn(state.wait, state) ngx.sleep(0.01) ngx.exit(204)]]
    assert.equal("true", run [[
      return eventually(function() return not next(store.scheduler.poller.entries) end)]])
  end)
end)
