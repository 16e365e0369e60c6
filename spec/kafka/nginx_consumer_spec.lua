-- Consumers of resty.sediment over a Kafka cluster, in a real nginx, against a real broker; spec/kafka/nginx starts one and runs this.
local disk = require "disk"
local real = require "kafka.real"
local rebalance = require "kafka.rebalance"
local server = require "nginx.server"
local support = require "support"
local workers = require "kafka.workers"

local fresh = real.fresh

if server.missing then
  describe("a consumer of resty.sediment over a cluster", function() it("runs in nginx", function() pending(server.missing) end) end)
  return
end

describe("a consumer of resty.sediment over a cluster", function()
  local nginx, store, topic, name

  before_each(function() topic, store, name = workers.begin() end)
  after_each(workers.finish)

  local function start(conf) nginx = workers.start(conf) end
  local run, begin = workers.run, workers.ask

  local WORK = [[
    handled = {}
    ngx.timer.at(0, function()
      local consumer = assert(store:consumer { group = "%s", topics = { topic.name } })
      while not ngx.worker.exiting() do
        local records, message, code = consumer:poll { timeout_ms = 60000 }
        if not records then ngx.log(ngx.ERR, code, ": ", message) return end
        for _, record in ipairs(records) do
          assert(results:append(nil, record.partition .. " " .. record.offset .. " " .. ngx.worker.pid()))
        end
        local done, why, what = consumer:commit()
        if not done and what ~= "fenced" then ngx.log(ngx.ERR, why) end
      end
      assert(consumer:close())
    end)
  ]]

  it("reads to the end across a long rebalance", function()
    for i = 1, 3 do assert(topic:append(nil, "value " .. i)) end
    local directory = support.foreign():gsub("/$", "")
    start { server = ([[location /read { content_by_lua_block { %s
      local own = assert(sediment.open(%q, %s))
      local consumer = assert(own:consumer { topics = { topic.name }, group = topic.name })
      for record in consumer:records() do pause() ngx.say(record.value) end
      ngx.say "done"
      assert(consumer:seek(topic.name, 0, 0))
      local first
      for record in consumer:records { reuse = true } do
        first = first or record
        ngx.print(record == first and record.value, ";")
      end
    } }]]):format(rebalance.pause(directory), real.PATH, rebalance.OPTIONS) }
    finally(real.close_all)
    local response
    rebalance.stall(name, directory, function() response = begin "/read" end)
    assert.matches("value 3\ndone\n.*value 1;.*value 2;.*value 3;", response:read "*a")
  end)

  it("of a group divide the partitions among workers, and take over from one that ends", function()
    local group, results_name = fresh "g", fresh "results"
    assert(store:delete_topic(name))
    name = fresh()
    workers.name = name
    topic = assert(store:topic(name, { partitions = 4 }))
    local results = assert(store:topic(results_name, {}))
    start { workers = 2, init_worker = ("results = assert(store:topic '%s')"):format(results_name) .. WORK:format(group) }
    local function handled()
      local seen, by = {}, {}
      for _, _, value in results:records() do
        local place, pid = value:match "^(%d+ %d+) (%d+)$"
        seen[place], by[pid] = true, true
      end
      return seen, by
    end
    local n = 0
    local function append_until(f)
      repeat
        for p = 0, 3 do assert(topic:append(nil, "x", { partition = p })) end
        n = n + 4
      until f()
    end
    append_until(function()
      local _, by = handled()
      return by[nginx.pids[1]] and by[nginx.pids[2]]
    end)
    nginx:reload()
    append_until(function()
      local _, by = handled()
      return by[nginx.pids[1]] and by[nginx.pids[2]]
    end)
    local function all_handled()
      local seen, count = handled(), 0
      for _ in pairs(seen) do count = count + 1 end
      return count == n
    end
    repeat until all_handled()
    assert.equal("", nginx:errors())
  end)

  it("loses no record to a request that is cut off while it polls or reads", function()
    start()
    assert.equal("0 0 a", run(([[
      local consumer = assert(store:consumer { group = "%s", topics = { topic.name } })
      local polling = ngx.thread.spawn(function() consumer:poll { timeout_ms = 60000 } end)
      ngx.sleep(0.01)
      assert(ngx.thread.kill(polling))
      assert(topic:append("a", "1"))
      assert(consumer:commit())
      local committed, list = consumer:committed(topic.name), nil
      repeat list = assert(consumer:poll { timeout_ms = 1000 }) until list[1]
      consumer:close()
      return (committed or 0) .. " " .. list[1].offset .. " " .. list[1].key ]]):format(fresh "g")))
    assert.equal("0 1 2", run [[
      assert(topic:append_batch { { key = "b" }, { key = "c" } })
      local iterator, offsets = topic:records { from = 0 }, {}
      local reading = ngx.thread.spawn(function() iterator() end)
      assert(ngx.thread.kill(reading))
      for offset in iterator do offsets[#offsets + 1] = offset end
      return table.concat(offsets, " ") ]])
  end)

  -- Coroutines that poll and commit are cut off at any moment, also in the midst of making good for others. What was committed was given.
  it("commits nothing that nobody was given, whoever is cut off, and whoever comes next", function()
    assert(topic:alter { partitions = 3 })
    start()
    assert.equal("135 given, committed 45 45 45", run(([[
      local consumer = assert(store:consumer { group = "%s", topics = { topic.name } })
      local given, n = { [0] = {}, {}, {} }, 0
      local function poll()
        for _, record in ipairs(assert(consumer:poll { timeout_ms = 20 })) do
          local seen = given[record.partition]
          if not seen[record.offset] then n = n + 1 end
          seen[record.offset] = true
        end
      end
      local function commit() assert(consumer:commit()) end
      local function first_missing(p)
        local first = 0
        while given[p][first] do first = first + 1 end
        return first
      end
      local function see()
        local said = {}
        for p = 0, 2 do
          local committed = consumer:committed(topic.name, p) or 0
          if committed > first_missing(p) then error(p .. ": committed " .. committed .. ", given up to " .. first_missing(p)) end
          said[#said + 1] = committed
        end
        return table.concat(said, " ")
      end
      local function together(cut)
        local threads = {}
        for p = 0, 2 do assert(topic:append(nil, "x", { partition = p })) end
        for i = 1, 4 do threads[i] = ngx.thread.spawn(i == 3 and commit or poll) end
        for i = 1, cut do
          ngx.sleep(math.random() * 0.006)
          ngx.thread.kill(threads[i])
        end
        for i = 1, 4 do ngx.thread.wait(threads[i]) end
        see()
      end
      math.randomseed(4)
      for round = 1, 45 do together(round %% 3 + 1) end
      while n < 135 do poll() end
      commit()
      local committed = see()
      consumer:close()
      return n .. " given, committed " .. committed ]]):format(fresh "g")))
    assert.equal("", nginx:errors())
  end)

  it("lets several coroutines use one consumer", function()
    start()
    assert(topic:append_batch { { key = "a" }, { key = "b" }, { key = "c" } })
    assert.equal("a b c", run [[
      local consumer, keys, threads = assert(store:consumer { topics = { topic.name } }), {}, {}
      for i = 1, 3 do
        threads[i] = ngx.thread.spawn(function()
          for _, record in ipairs(assert(consumer:poll { max = 1, timeout_ms = 30000 })) do keys[#keys + 1] = record.key end
        end)
      end
      for i = 1, 3 do ngx.thread.wait(threads[i]) end
      table.sort(keys)
      return table.concat(keys, " ") ]])
  end)

  it("answers each with its own, however many ask at once, and however they leave", function()
    assert(topic:append_batch { { key = "a", value = ("x"):rep(1000) }, { key = "b", value = "2" }, { key = "c", value = "3" } })
    start { server = [[
      lua_check_client_abort on;
      location /first { content_by_lua_block {
        for _, key in topic:records { from = tonumber(ngx.var.arg_from) } do return ngx.say(key) end
      } }
      location /never { content_by_lua_block { ngx.say "waits" ngx.flush(true) topic:wait(1000) } }
      location /mixed {
        content_by_lua_block {
          local n = tonumber(ngx.var.arg_n)
          local threads = {}
          for i = 1, 20 do threads[i] = ngx.thread.spawn(function() return assert(topic:latest()) + n end) end
          local sum = 0
          for i = 1, 20 do sum = sum + select(2, ngx.thread.wait(threads[i])) end
          ngx.say(sum)
        }
      }
    ]] }
    for i = 1, 90 do assert.equal(("abc"):sub(i % 3 + 1, i % 3 + 1) .. "\n", nginx:get("/first?from=" .. i % 3)) end
    local threads = tonumber(disk.read("/proc/" .. nginx.pids[1] .. "/status"):match "Threads:%s*(%d+)")
    assert.is_true(threads < 150, threads .. " threads")
    for _ = 1, 20 do
      local curl = "echo $$; exec curl -s -N --max-time 60 --unix-socket '%s' http://nginx/never"
      local p = assert(io.popen(curl:format(nginx.socket)))
      local pid = p:read "*l"
      assert.equal("waits", p:read "*l")
      disk.run("kill -9 " .. pid)
      p:close()
    end
    local all = {}
    for n = 1, 10 do all[n] = begin("/mixed?n=" .. n) end
    for n = 1, 10 do assert.equal(60 + 20 * n, all[n]:read "*n") end
    assert.equal("", nginx:errors())
  end)
end)
