-- resty.sediment over a Kafka cluster, in a real nginx, against a real broker; spec/kafka/nginx starts one and runs this.
local contract = require "contract.store"
local real = require "kafka.real"
local server = require "nginx.server"
local workers = require "kafka.workers"
local ledger = require "nginx.ledger"
local phase_server = require "nginx.phase_server"

local PATH, fresh, broker = real.PATH, real.fresh, real.broker

if server.missing then
  describe("resty.sediment over a cluster", function() it("runs in nginx", function() pending(server.missing) end) end)
  return
end

describe("resty.sediment over a cluster", function()
  local nginx, topic

  before_each(function() topic = workers.begin() end)
  after_each(workers.finish)

  local function start(conf) nginx = workers.start(conf) end
  local run, begin = workers.run, workers.ask

  local function count_records(of)
    local n = 0
    for p = 0, of:partitions() - 1 do
      for _ in of:records { partition = p } do n = n + 1 end
    end
    return n
  end

  it("applies a format to the handle, and to what its store opens afterwards", function()
    local init = [[init_by_lua_block {
      store = require("resty.sediment").open(%q, { transactional_id = %q, state_dir = %q })
      topic = store:topic(%q, { format = "json", cleanup_policy = "compact" })
      rows = store:kv %q
    }]]
    nginx = workers.serve { http = init:format(PATH, fresh(), "%(folder)/state", workers.name, workers.name) }
    assert.equal("1234", run [[
      assert(topic:append("a", { 1 }) and topic:append_async("b", { 2 }):wait())
      assert(topic:append_batch { { key = "c", value = { 3 } } })
      assert(store:transaction(function(tx) tx:append(topic, "d", { 4 }) end))
      local text = ""
      for _, _, value in topic:records { follow = true, limit = 4 } do text = text .. value[1] end
      return text]])
    assert.equal("1 1 1 json [1]", run(([[
      local consumer = assert(store:consumer { topics = { %q } })
      local again = assert(store:topic %q)
      return table.concat({ consumer:poll { timeout_ms = 30000 }[1].value[1], rows:get "a"[1],
        again:record(0).value[1], again:config().format,
        again:record(0, 0, { format = "string" }).value }, " ")]]):format(workers.name, workers.name)))
    assert.equal("[1]", run(([[
      assert(topic:alter({}, { "format" }))
      return store:topic(%q):record(0).value]]):format(workers.name)))
    assert.equal("", nginx:errors())
  end)

  it("keeps a shared table in state_dir, and follows the topic", function()
    for i = 1, 20000 do assert(topic:append_async(i, "v")) end
    assert(topic:flush())
    start { workers = 2, init_worker = ([[
      state = assert(assert(sediment.open(%q, { state_dir = "%%(folder)/state" })):table(topic.name, { shared = true, follow = true }))
    ]]):format(PATH) }
    assert.equal("20000", run "return state:count()")
    assert(topic:append("new", "1"))
    assert.equal("1", run [[ for _ = 1, 2000 do if state:get "new" then break end ngx.sleep(0.01) end return state:get "new" ]])
    assert.equal("2", run [[ assert(state:put("new", "2")) return state:get "new" ]])
    assert.equal("unsupported", run [[ return (select(3, state:put("new", "3", { if_offset = false }))) ]])
    assert.equal("unsupported unsupported unsupported", run [[
      return select(3, state:add("a", "1")) .. " " .. select(3, state:incr "new") .. " " .. select(3, state:expire("new", "1ms"))]])
    assert.equal("true nil", run [[
      assert(state:put("long", "1", { ttl = "1d" }) and state:put("short", "1", { ttl = "1ms" }))
      ngx.sleep(0.01)
      return tostring(state:ttl "long" < math.huge) .. " " .. tostring(state:get "short")]])
    assert.equal("", nginx:errors())
  end)

  it("replaces the threads that could not load Sediment", function()
    start { workers = 1 }
    assert.equal("true 0", run [[
      local function count_failures()
        local threads, failures = {}, 0
        local function call() return pcall(topic.latest, topic) end
        for i = 1, 20 do threads[i] = ngx.thread.spawn(call) end
        for _, thread in ipairs(threads) do
          local _, ok, offset = ngx.thread.wait(thread)
          if not (ok and offset) then failures = failures + 1 end
        end
        return failures
      end
      local path = package.path
      package.path = "/nowhere/?.lua"
      local has_failed = count_failures() > 0
      package.path = path
      return tostring(has_failed) .. " " .. count_failures()]])
  end)

  it("logs a config that shortens a topic's retention", function()
    assert(topic:alter { cleanup_policy = "delete", retention_ms = "2d" })
    start { workers = 1 }
    for _ = 1, 2 do
      assert.equal("1", run [[ return store:topic(topic.name, { retention_ms = "1d" }) and 1 ]])
    end
    assert.equal(1, select(2, nginx:log():gsub("%] [^\n]*lowered retention.ms", "")))
  end)

  it("follows in an old worker, which still exits", function()
    start { workers = 1, init_worker = "state = assert(store:table(topic.name, { follow = true }))" }
    local request = begin("/run", "--data-binary " .. require("scripts").quote [[
      ngx.say "begun"
      ngx.flush(true)
      repeat ngx.sleep(0.01) until ngx.worker.exiting()
      for i = 1, 3 do
        assert(topic:append(i, "v"))
        for _ = 1, 1000 do if not state:get(i) then ngx.sleep(0.01) end end
      end
      return state:count()]])
    assert.equal("begun", request:read "*l")
    nginx:reload()
    assert.equal("3", request:read "*l")
    nginx:stop()
    assert.equal("", nginx:errors())
  end)

  it("commits a transaction whole or not at all when its request is aborted", function()
    start { timeout_ms = 30000, server = [[location /filter {
      return 204;
      header_filter_by_lua_block { failure = select(2, pcall(store.transaction, store, error)) }
    }]] }
    assert.equal("whole", run(([[
      local own = assert(sediment.open(%q, { transactional_id = topic.name }))
      local events, state = assert(own:topic(topic.name)), assert(own:table(topic.name))
      local function pair(i)
        return own:transaction(function(tx)
          tx:append(events, "event " .. i, "v")
          tx:put(state, "key " .. i, "v")
        end)
      end
      assert(pair(0) and state:get "key 0")
      for i = 1, 12 do
        local thread = ngx.thread.spawn(pair, i)
        ngx.sleep(i * 0.002)
        ngx.thread.kill(thread)
      end
      assert(pair(13) and state:get "key 13")
      for i = 0, 13 do assert(state:get("event " .. i) == state:get("key " .. i)) end
      return "whole"]]):format(PATH)))
    nginx:get "/filter"
    assert.matches("transaction.*header_filter", run "return failure")
  end)

  it("harms no other request if a client disconnects while a reader opens", function()
    assert(topic:append("a", "1"))
    start { workers = 1, server = "lua_check_client_abort on;" }
    local endless = require("scripts").quote "while true do topic:records { partition = 0 } end"
    for _ = 1, 5 do
      begin("/run", "-m 0.1 --data-binary " .. endless):read "*a"
      assert.equal("a", run "collectgarbage() return (select(2, topic:records()()))")
    end
    assert.equal("", nginx:errors())
  end)

  it("raises busy for a read of an unfinished shared table where it cannot wait", function()
    assert(topic:append("a", "1"))
    start {
      init_worker = ([[
        store = assert(sediment.open(%q, { state_dir = "%%(folder)/state" }))
        state = assert(store:table(topic.name, { shared = true }))
        assert(state:update())
        state.source, state.reads_by_ffi = false, false]]):format(PATH),
      server = [[location /filter {
        return 204;
        header_filter_by_lua_block { failure = select(2, pcall(state.get, state, "a")) }
      }]],
    }
    nginx:get "/filter"
    assert.equal("busy1", run [[ return tostring(failure.code) .. state:get "a" ]])
  end)

  describe("has the calls of a store", function()
    before_each(function() start() end)

    it("appends and reads", function()
      assert.equal("0 0", run [[ local o, p = topic:append("a", "1", { headers = { { "h", "x" } } }) return o .. " " .. p ]])
      assert.equal("1 2", run [[ local f, l = topic:append_batch { { key = "b", value = "2" }, { key = "a" } } return f .. " " .. l ]])
      assert.equal("0 a 1 h=x, 1 b 2, 2 a nil, ", run [[
        local said = {}
        for offset, key, value, timestamp, headers in topic:records() do
          local header = headers and " " .. headers[1][1] .. "=" .. headers[1][2] or ""
          said[#said + 1] = offset .. " " .. key .. " " .. tostring(value) .. header .. ", "
        end
        return table.concat(said) ]])
      assert.equal("0 3 1", run [[ return topic:earliest() .. " " .. topic:latest() .. " " .. topic:partitions() ]])
      assert.equal("offset_out_of_range", run [[
        local ok, raised = pcall(function() for _ in topic:records { from = 99 } do end end)
        return ok and "?" or raised.code ]])
    end)

    it("tells and changes what topics are", function()
      local other = fresh()
      assert.equal("delete", run(([[
        other = assert(store:topic("%s", { partitions = 2 }))
        return other:config()["cleanup.policy"] ]]):format(other)))
      assert.equal("compact topic", run [[
        assert(other:alter { cleanup_policy = "compact" })
        local d = other:describe()["cleanup.policy"]
        return d.value .. " " .. d.source ]])
      assert.equal("true", run(([[ for _, n in ipairs(store:topics()) do if n == "%s" then return true end end ]]):format(other)))
      assert.equal("unsupported", run [[ return (select(3, other:compact())) ]])
      assert.equal("true unknown_topic", run(([[
        local done = store:delete_topic "%s"
        return tostring(done) .. " " .. select(3, store:topic "%s") ]]):format(other, other)))
    end)

    it("has no groups that nobody has made", function()
      assert.equal("not_found", run [[ return (select(3, store:group "nobody")) ]])
    end)

    it("raises mistakes where they were made", function()
      local said = run [[ return select(2, pcall(function() topic:append("k", {}) end)) ]]
      assert.truthy(said:find("^%[string [^]]*%]:1: bad argument #2 to 'append'"), said)
      said = run [[ return select(2, pcall(function() topic:append("k", "v", { on_done = print }) end)) ]]
      assert.truthy(said:find("^%[string [^]]*%]:1: bad argument #3 to 'append' %(unknown option 'on_done'"), said)
      said = run [[ return select(2, pcall(function() topic:latest("x") end)) ]]
      assert.truthy(said:find("^%[string [^]]*%]:1: bad argument #1 to 'latest'"), said)
      said = run [[ return select(2, pcall(function() store:topic("t", { nonsense = 1 }) end)) ]]
      assert.truthy(said:find "nonsense", said)
      said = run [[ return select(2, pcall(function() sediment.open("kafka://a:b") end)) ]]
      assert.truthy(said:find("^%[string [^]]*%]:1: bad argument #1 to 'open'"), said)
    end)
  end)

  describe("waits without holding up the worker", function()
    -- The broker does not answer while f runs.
    local function standing_still(f)
      real.stand_still()
      local ok, raised = pcall(f)
      real.go_on()
      assert(ok, raised)
    end

    it("for appends, look-ups, readers, consumers and tables, while the broker stands still", function()
      start { timeout_ms = 60000, init_worker = [[
        consumer = assert(store:consumer { topics = { topic.name } })
        state = assert(store:table(topic.name))
        done = 0
        function try(f) ngx.timer.at(0, function() outcome, done = { pcall(f) }, done + 1 end) end
      ]] }
      standing_still(function()
        run [[
          try(function() return topic:append("a", "1") end)
          try(function() return topic:latest() end)
          try(function() return topic:describe() end)
          try(function() for _ in topic:records() do end end)
          try(function() return consumer:poll { timeout_ms = 1000 } end)
          try(function() return state:update() end)
          try(function() return store:topics() end)
          try(function() return topic:flush() end) ]]
        for _ = 1, 50 do assert.equal("pong\n", nginx:get "/ping") end
        assert.equal("0", run "return done")
      end)
      repeat until run "return done" == "8"
      assert.equal("0", run "return topic:earliest()")
      assert.equal("1", run [[ state:update() return state:get "a" ]])
      assert.equal("", nginx:errors())
    end)

    it("for no longer than timeout_ms", function()
      start { timeout_ms = 1500 }
      run [[ patient(topic.append, topic, "a", "1") patient(topic.latest, topic) ]]
      standing_still(function()
        assert.equal("timeout", run [[ return (select(3, topic:append("a", "2"))) ]])
        assert.equal("timeout", run [[ return (select(3, topic:latest())) ]])
      end)
    end)

    -- The time of each counts from when it asks; there are four agents. In turn they would take 22 s.
    it("for no longer than timeout_ms, however many ask at once", function()
      start { timeout_ms = 1500, server = [[
        location /many { content_by_lua_block {
          local began, threads, codes, slowest = ngx.now(), {}, {}, 0
          for i = 1, 60 do
            threads[i] = ngx.thread.spawn(function()
              local code = select(3, topic:latest())
              slowest = math.max(slowest, ngx.now() - began)
              return code
            end)
          end
          for i = 1, 60 do
            local _, code = ngx.thread.wait(threads[i])
            codes[code] = (codes[code] or 0) + 1
          end
          local all = (codes.timeout or 0) + (codes.unavailable or 0)      -- an agent that begins then finds no broker
          ngx.say(all, " ", slowest < 10 and "in time" or slowest)
        } }
      ]] }
      run [[ patient(topic.latest, topic) ]]
      standing_still(function() assert.equal("60 in time\n", nginx:get "/many") end)
      assert.equal("0", run [[ return patient(topic.latest, topic) ]])
    end)

    it("for no longer than timeout_ms where too much is under way, and whatever waits for an on_done", function()
      start { init_worker = [[
        small = patient(sediment.open, store.path, { timeout_ms = 2000, options = { ["queue.buffering.max.messages"] = 10 } })
        small = patient(small.topic, small, topic.name)
      ]] }
      assert.equal("0", run [[
        for _ = 1, 100000 do topic:append_async(nil, "", { timestamp = 0, on_done = print }) end
        return (topic:append("k", "v")) ]])
      assert.equal("busy", run [[ return (select(3, topic:append_async("k", "v", { on_done = print }))) ]])
      standing_still(function()
        assert.equal("timeout in time", run [[
          local began = ngx.now()
          for _ = 1, 10 do small:append_async(nil, "x") end
          local _, _, code = small:append("k", "v")
          return code .. " " .. (ngx.now() - began < 3.9 and "in time" or ngx.now() - began) ]])
      end)
    end)

    -- Then all who wait look for themselves. A missed wake-up would cost the 30 s of timeout_ms.
    it("when nginx has no timer left", function()
      start { http = "lua_max_pending_timers 3;", init_worker = "for _ = 1, 3 do assert(ngx.timer.at(3600, function() end)) end" }
      assert.equal("0 1 2 in time", run [[
        local began = ngx.now()
        assert(not ngx.timer.at(0, function() end))
        local first, second, log_end = topic:append("a", "1"), topic:append("b", "2"), topic:latest()
        for _ in topic:records() do end
        return ("%d %d %d %s"):format(first, second, log_end, ngx.now() - began < 15 and "in time" or ngx.now() - began) ]])
      local p = begin "/follow?to=3"
      assert.equal("following", p:read "*l")
      assert(topic:append("c", "3"))
      assert.equal("2 c", p:read "*l")
    end)

    it("for a broker that is not there, and goes on when it is", function()
      start { timeout_ms = 60000 }
      local said
      broker("kill", "1")
      local ok, raised = pcall(function()
        said = begin "/append?key=while-down"
        assert.equal("pong\n", nginx:get "/ping")
        assert.equal("unavailable", run(([[ return (select(3, sediment.open("%s"))) ]]):format(PATH)))
      end)
      real.restart(1)
      assert(ok, raised)
      assert.equal("while-down 0\n", said:read "*a")
    end)
  end)

  describe("keeps what is appended", function()
    it("by four workers, each record once, through a reload", function()
      start { workers = 4 }
      local finish = nginx:load("/append?key=", 32)
      repeat until topic:latest() > 1000
      nginx:reload()
      local seen = topic:latest()
      repeat until topic:latest() > seen + 1000
      local said, count, failures = finish()
      assert.equal("", failures)
      local acknowledged, n = ledger.of(said)
      assert.equal(count, n)
      assert.equal(count, ledger.check(topic, acknowledged))
      assert.equal("", nginx:errors())
    end)

    it("in log_by_lua*, where nothing may wait, and tells a timer", function()
      start { workers = 2, init_worker = [[
        told = 0
        function reported(offset) told = told + (offset and 1 or 0) end
        ngx.timer.every(0.02, function() store:deliver() end)
      ]], server = [[ location /told { content_by_lua_block { ngx.say(ngx.worker.pid(), " ", told) } } ]] }
      for i = 1, 500 do assert.equal("taken\n", nginx:get("/log?key=" .. i)) end
      assert(topic:wait(499, 60000))
      assert.equal(500, count_records(topic))
      local by_worker = {}
      local function told_by_all()
        local pid, told = nginx:get "/told":match "(%d+) (%d+)"
        by_worker[pid] = tonumber(told)
        local sum = 0
        for _, told_there in pairs(by_worker) do sum = sum + told_there end
        return sum
      end
      repeat until told_by_all() == 500
      assert.equal("", nginx:errors())
    end)

    it("when a worker ends, and has not waited", function()
      start { init_worker = "function reported() end" }
      for i = 1, 200 do nginx:get("/log?key=" .. i) end
      nginx:stop()
      assert.equal(200, count_records(topic))
    end)
  end)

  it("lets readers follow what other workers append", function()
    start { workers = 2 }
    local p = begin "/follow?to=50"
    assert.equal("following", p:read "*l")
    for i = 1, 50 do nginx:get("/append?key=" .. i) end
    for i = 1, 50 do assert.equal(("%d %d"):format(i - 1, i), p:read "*l") end
    assert.equal("end", p:read "*l")
  end)

  it("ends those that follow when the worker does", function()
    start()
    local p = begin "/follow?to=50"
    assert.equal("following", p:read "*l")
    nginx:reload()
    assert.equal("end", p:read "*l")
    assert.equal("", nginx:errors())
  end)

  describe("asked for in init_by_lua*", function()
    -- `rest` follows in init_by_lua*.
    local function start_with(rest, count)
      nginx = workers.serve {
        workers = count,
        http = ("init_by_lua_block {\n store = require 'resty.sediment'.open('%s', { timeout_ms = 120000 })\n %s }"):format(PATH, rest),
        server = [[ location /only { content_by_lua_block {
          assert(topic:append_async("k", "v", { on_done = reported }))
          ngx.say "taken"
        } } ]],
        init_worker = [[
          told = "nothing"
          function reported(offset, message, code) told = offset or code .. ": " .. message end
        ]],
      }
    end

    local function awaits_told()
      local told
      repeat told = run "store:deliver() return told" until told ~= "nothing"
      return told
    end

    it("is opened in each worker, topics too", function()
      local made_there = fresh()
      start_with(("topic = store:topic('%s', { partitions = 3 })"):format(made_there), 2)
      assert.equal("3", run "return topic:partitions()")
      assert.equal("k 0\n", nginx:get "/append?key=k")
      assert.equal("1", run "return store:table(topic.name):count()")
    end)

    it("has topics made also for append_async alone, which loses nothing meanwhile", function()
      local made_there = fresh()
      start_with(("topic = store:topic('%s', {})"):format(made_there))
      assert.equal("taken\n", nginx:get "/only")
      assert.equal("0", awaits_told())
      assert.equal("", nginx:errors())
    end)

    it("is there when the broker is, and keeps what was begun before", function()
      local made_there = fresh()
      broker("kill", "1")
      local ok, raised = pcall(function()
        start_with(("topic = store:topic('%s', {})"):format(made_there))
        assert.equal("taken\n", nginx:get "/only")
        assert.equal("unavailable", run [[ return (select(3, topic:latest())) ]])
        assert.equal("pong\n", nginx:get "/ping")
      end)
      real.restart(1)
      assert(ok, raised)
      assert.equal("0", awaits_told())
      assert.equal("1", run "return topic:latest()")
    end)

    it("has mistakes told there, at once", function()
      for rest, expected in pairs {
        ["store:topic('t', { nonsense = 1 })"] = "):3: config 'nonsense'",
        ["store:topic(7)"] = "):3: bad argument #1 to 'topic'",
        ["require 'resty.sediment'.open('kafka://a', { nonsense = 1 })"] = "):3: bad argument #2 to 'open'",
      } do
        local started, why = pcall(start_with, rest)
        assert.is_false(started)
        assert.truthy(tostring(why):find(expected, 1, true), tostring(why))
      end
    end)

    it("has topics that the cluster refuses told where they are used, and nowhere else", function()
      local wrong = fresh()
      local asked = [[ topic = store:topic("%s", { segment_bytes = 1000 }) none = store:topic "none" other = store:topic("%s", {}) ]]
      start_with(asked:format(wrong, fresh()))
      assert.equal("0", run [[ return (other:append("k", "v")) ]])
      local said = run [[ return select(2, pcall(function() topic:latest() end)) ]]
      assert.truthy(said:find("^%[string [^]]*%]:1: topic '" .. wrong:gsub("%-", "%%-") .. "'.*segment.bytes"), said)
      said = run [[ return select(2, pcall(function() topic:append_async("k", "v") end)) ]]
      assert.truthy(said:find("^%[string [^]]*%]:1: topic '" .. wrong:gsub("%-", "%%-") .. "'.*segment.bytes"), said)
      said = run [[ return table.concat({ tostring(select(1, none:latest())), select(2, none:latest()) }, " ") ]]
      assert.truthy(said:find("^nil topic 'none'"), said)
      assert.equal("unknown_topic", run [[ return (select(3, none:append("k", "v"))) ]])
      assert.equal(1, select(2, nginx:errors():gsub("topic 'none', declared in", "")))
    end)
  end)

  describe("fails", function()
    it("as a store elsewhere does", function()
      start()
      assert.equal("too_large", run [[ return (select(3, topic:append("k", ("x"):rep(3 * 2 ^ 20)))) ]])
      assert.equal("unknown_partition", run [[ return (select(3, topic:append("k", "v", { partition = 7 }))) ]])
      assert.equal("unsupported", run [[ return (select(3, topic:append("k", "v", { timestamp = 0 }))) ]])
      assert.equal("unknown_topic", run [[ return (select(3, store:topic "none")) ]])
      assert.equal("unknown_topic", run [[ return (select(3, store:table "none")) ]])
      assert.equal("unknown_topic", run [[ return (select(3, store:consumer { topics = { "none" } })) ]])
      assert.equal("readonly", run(([[
        local readonly = assert(sediment.open("%s", { readonly = true }))
        return (select(3, readonly:topic(topic.name):append("k", "v"))) ]]):format(PATH)))
      assert.equal("", nginx:errors())
    end)

    it("for a topic that is deleted meanwhile, and not for a partition that has just come", function()
      start()
      assert.equal("0 0", run [[ local o, p = topic:append("k", "v") return o .. " " .. p ]])
      assert.equal("0 4", run [[
        assert(topic:alter { partitions = 5 })
        local o, p = topic:append("k", "v", { partition = 4 })
        return o .. " " .. p ]])
      assert.equal("true", run [[ return (store:delete_topic(topic.name)) ]])
      contract.settle(workers.store)
      assert.equal("unknown_topic", run [[ return (select(3, topic:append("k", "v"))) ]])
    end)

    it("where the login is refused", function()
      start()
      assert.equal("unauthorized", run(([[
        return (select(3, sediment.open("kafka://%s", { options = {
          ["security.protocol"] = "sasl_plaintext", ["sasl.mechanism"] = "PLAIN", ["sasl.username"] = "alice", ["sasl.password"] = "wrong",
        } }))) ]]):format(os.getenv "SEDIMENT_LOGIN")))
      assert.equal("pong\n", nginx:get "/ping")
    end)
  end)

  it("ends with its worker while the broker stands still", function()
    start { timeout_ms = 10000, init_worker = [[
      ngx.timer.at(0, function() assert(store:consumer { topics = { topic.name } }):poll { timeout_ms = 60000 } end)
    ]], server = [[ location /opening { content_by_lua_block {
      ngx.say "opening"
      ngx.flush(true)
      for _ in topic:records { from = "latest", follow = true } do end
    } } ]] }
    finally(real.go_on)
    real.stand_still()
    run [[ ngx.timer.at(0, function() topic:latest() end) ngx.timer.at(0, function() topic:describe() end) ]]
    assert.equal("opening", begin "/opening":read "*l")
    nginx:stop()
    assert.falsy(nginx:log():find "signal 11")
    assert.falsy(nginx:log():find "%[alert%]")
  end)

  describe("tables", function()
    it("are as current as each worker asks them to be", function()
      start { workers = 2, init_worker = "state = assert(store:table(topic.name))", server = [[
        location /put { content_by_lua_block { ngx.say((assert(state:put(ngx.var.arg_key, ngx.var.arg_value)))) } }
        location /get { content_by_lua_block { assert(state:update()) ngx.say(tostring(state:get(ngx.var.arg_key))) } }
      ]] }
      for i = 1, 20 do
        assert.equal(i - 1 .. "\n", nginx:get(("/put?key=k%d&value=%d"):format(i % 3, i)))
        assert.equal(i .. "\n", nginx:get("/get?key=k" .. i % 3))
      end
      assert.equal("", nginx:errors())
    end)

    it("wait, and call back, in the request's coroutine", function()
      start { init_worker = [[
        changes = {}
        state = assert(store:table(topic.name, { on_change = function(key, new)
          if ngx.get_phase() == "content" then ngx.sleep(0.001) end
          changes[#changes + 1] = key .. "=" .. tostring(new)
        end }))
      ]], server = [[ location /wait { content_by_lua_block {
        ngx.say "waits"
        ngx.flush(true)
        local count = assert(state:wait(30000))
        ngx.say(count == 1 and 1 + assert(state:wait(30000)) or count)      -- A batch can arrive in parts.
      } } ]] }
      local p = begin "/wait"
      assert.equal("waits", p:read "*l")
      assert(topic:append_batch { { key = "a", value = "1" }, { key = "a" } })
      assert.equal("2", p:read "*l")
      assert.equal("a=1 a=nil", run [[ return table.concat(changes, " ") ]])
    end)

    it("cannot be saved", function()
      start()
      assert.equal("1 unsupported unsupported true", run [[
        topic:append("a", "1")
        local state = store:table(topic.name, { snapshot = true })
        return ("%d %s %s %s"):format(state:count(), state:stats().note_code, select(3, state:snapshot()), tostring(state:close()))
      ]])
    end)
  end)

  -- docs/host-reference.md has the rule: what waits for the network is where append with sync=true is on a store in a folder.
  describe("phase by phase", function()
    local WAITS_NOT = { append_async = true, ["append_async{sync=true}"] = true, pending = true, deliver = true, get = true }
    local MAY_WAIT = { init_worker = true, exit_worker = true, rewrite = true, access = true, content = true, timer = true }
    local OF_NONE = {}                    -- in a phase that cannot open a consumer there is none, and no table is saved in any
    for call in ([[poll poll{timeout_ms=} commit committed position seek pause resume assignment lag consumer:records{follow=true}
                   commit(nil,{sync=true}) consumer:close snapshot
                   take take{timeout_ms=} ack retry reject extend queue:stats work
                   queue:tasks queue:run queue:cancel queue:pause queue:resume queue:close]]):gmatch "%S+" do OF_NONE[call] = true end
    local OF_TABLES = { update = true, put = true, ["put{sync=true}"] = true, ["table:wait"] = true, ["table:wait(0)"] = true, get = true,
                        ["watcher:poll"] = true, ["watcher:poll(0)"] = true }

    local function is_refused(phase, call)
      if call == "job" or call == "view" then return false end -- They return unsupported.
      if call == "window" then return true end
      if phase == "init" then return call ~= "open" and call ~= "topic" and call ~= "kv" and not (OF_NONE[call] or OF_TABLES[call]) end
      if call == "close" then return phase ~= "init_worker" and phase ~= "exit_worker" end
      return not (WAITS_NOT[call] or OF_NONE[call] or MAY_WAIT[phase])
    end

    it("does what the documentation says", function()
      local all
      nginx, all = phase_server.run(PATH)
      local count = 0
      for phase, call, message in all do
        local where = phase .. " " .. call
        assert.equal(is_refused(phase, call), message ~= "", where .. ": " .. message)
        local reason = MAY_WAIT[phase] and phase_server.reason(where) or ": not in "
        if message ~= "" then assert.matches(reason, message) end
        count = count + 1
      end
      assert.equal(12 * 97, count)
    end)
  end)

  it("uses one timer however many handles wait", function()
    workers.start()
    assert.equal("1 timers, 40 succeeded", workers.run [[
      local handles = {}
      for i = 1, 40 do handles[i] = assert(i > 10 and store:topic(topic.name) or store:table(topic.name)) end
      return require "nginx.crowd"(40, function(i)
        if i > 10 then return handles[i]:wait(0, 30000) end
        return handles[i]:wait(30000) == 1
      end, function() topic:append("k", "v") end)
    ]])
  end)

  it("rejects a record above the broker's request limit", function()
    workers.start()
    assert.equal("too_large", workers.run [[
      return (select(3, topic:append(1, "v", { headers = { { "h", ("x"):rep(101 * 2 ^ 20) } } })))
    ]])
  end)

  it("does not resend a record that may be in the log", function()
    workers.start()
    assert.equal("unknown_topic 1", workers.run [[
      require "sediment.topic.pending".result_of = function(p)
        p.maybe_written = true
        return nil, "the record may be in the log: injected", "unknown_topic"
      end
      return select(3, topic:append("k", "v")) .. " " .. topic:latest()
    ]])
  end)

  it("says that a batch may be in the log when its worker thread is late", function()
    workers.start { timeout_ms = 2000 }
    assert.matches("may be in the log", workers.run [[
      require "sediment.kafka.core".answered = function() return false end
      return (select(2, topic:append_batch { { key = "k" } }))
    ]])
  end)
end)
