-- The servers in examples/nginx, started as a newcomer starts them.
local support = require "support"
local disk = require "disk"
local scripts = require "scripts"
local server = require "nginx.server"

if server.missing then
  describe("an example for nginx", function() it("runs", function() pending(server.missing) end) end)
  return
end

describe("an example for nginx", function()
  local folder, socket, running, pipes

  before_each(function()
    folder = support.foreign() .. "example"
    socket, pipes = folder .. "/socket", {}
  end)

  local function signal(name, pid) assert(disk.run(("kill -%s %s"):format(name, pid or "$(cat '" .. folder .. "/nginx.pid')")) == 0) end

  -- In order; the pid file goes when the last worker has gone.
  local function stop()
    signal "QUIT"
    assert.equal(0, disk.run("timeout 20 sh -c 'while [ -e \"" .. folder .. "/nginx.pid\" ]; do sleep 0.01; done'"))
    running = false
  end

  after_each(function()
    if running then stop() end
    for _, p in ipairs(pipes) do p:close() end
    support.cleanup()
  end)

  local function start(name)
    local said = scripts.shell(("sh '%s/examples/nginx/start' %s '%s' 'unix:%s' 2>&1"):format(scripts.root, name, folder, socket))
    assert.matches("to stop it: kill %-QUIT", said)
    running = true
    return said
  end

  local function curl(options, url)
    return ("curl -s -S --no-progress-meter --max-time 60 --unix-socket '%s' %s 'http://nginx%s'"):format(socket, options, url)
  end

  local function ask(options, url) return (scripts.shell(curl(options, url) .. " 2>&1"):gsub("\n$", "")) end

  local function begin(options, url)
    local p = assert(io.popen(curl(options, url) .. " 2> /dev/null"))
    pipes[#pipes + 1] = p
    return p
  end

  local function no_errors()
    local log = disk.read(folder .. "/error.log")
    assert.is_nil(log:find "%[error%]" or log:find "%[alert%]", log)
  end

  it("says how to ask it, and runs what it says", function()
    local said = start "access_log"
    local command = said:match "curl [^\n]*/hello"
    assert.matches("^hello from worker %d\n$", scripts.shell(command .. " 2> /dev/null"))
  end)

  it("access_log shows requests as they come, and over a reload", function()
    start "access_log"
    local p = begin("-N", "/tail")
    assert.equal(": here", p:read "*l")
    ask("", "/hello")
    assert.equal("", p:read "*l")
    assert.equal("id: 0", p:read "*l")
    assert.matches("^data: unix: 200 GET /hello 0%.%d+$", p:read "*l")
    signal "HUP"
    assert.equal("\n", p:read "*a")                       -- its worker has ended
    ask("", "/while-away")
    p = begin("-N -H 'Last-Event-ID: 0'", "/tail")
    local seen = {}
    repeat
      local line = assert(p:read "*l")
      seen[#seen + 1] = line:match "GET (%S+)"
    until #seen == 2
    assert.same({ "/tail", "/while-away" }, seen)
    no_errors()
  end)

  it("access_log records a malformed request", function()
    start "access_log"
    assert.matches("400 Bad Request", ask("--http0.9 -X junk", "/"))
    stop()
    local _, _, line = support.open(folder .. "/store"):topic("requests"):records()()
    assert.matches("^400 %- %- ", line)
    no_errors()
  end)

  it("work_queue continues after any job", function()
    local source = disk.read(scripts.root .. "/examples/nginx/work_queue.lua"):gsub("ngx.sleep%b()", "do return loadstring(text)() end")
    local path = support.path()
    disk.write(folder .. ".lua", source)
    local store = support.open(path)
    local jobs, results = store:topic("jobs", { max_message_bytes = 1000 }), store:topic("results", { cleanup_policy = "compact" })
    local texts = { "error {}", "error()", "error(('x'):rep(2e6))", "return ('x'):rep(2e6)", "error()" .. (" "):rep(920),
      "error(setmetatable({}, { __tostring = error }))" }
    for i, text in ipairs(texts) do assert(jobs:append(i, text)) end
    assert(jobs:append(nil, "return nil", { headers = { { "trace" } } }))
    local nginx = server.start { workers = 1, init_worker = ("dofile(%q).start(%q)"):format(folder .. ".lua", path) }
    results:wait(#texts, 20000)
    nginx:stop()
    local outcomes = store:table "results"
    for i = 1, #texts do assert.matches("^failed: ", outcomes:get(i)) end
    assert.equal("done: nil", outcomes:get "unnamed-0-6")
  end)

  it("work_queue deletes finished jobs, and no others however old", function()
    local path = support.path()
    local options = { workers = 1, init_worker = ("dofile(%q).start(%q)"):format(scripts.root .. "/examples/nginx/work_queue.lua", path) }
    support.now = os.time() * 1000
    local store = support.open(path)
    local jobs, results = store:topic("jobs", { retention_ms = "7d" }), store:topic("results", { cleanup_policy = "compact" })
    local function finish(count)
      local nginx = server.start(options)
      results:wait(count - 1, 20000)
      local deadline = os.time() + 30
      repeat
        local commits = (store:group "workers" or { offsets = {} }).offsets.jobs
      until commits and commits[0].offset == count or os.time() > deadline or not os.execute "sleep 0.02"
      nginx:stop()
    end
    local function maintain() assert(store:maintain { now = (os.time() + 30 * 86400) * 1000 }) end
    assert(jobs:append("first", "text"))
    finish(1)
    for i = 1, 5 do assert(jobs:append(i, "text")) end
    maintain()
    assert.is_true(jobs:earliest() <= 1)
    finish(6)
    maintain()
    assert.same({ 6, 6 }, { results:latest(), jobs:earliest() })
  end)

  describe("work_queue", function()
    local path, store, jobs, results, nginx

    before_each(function()
      path, support.now = support.path(), os.time() * 1000
      store = support.open(path)
      jobs = store:topic("jobs", { partitions = 4, retention_ms = 0, retention_groups = "workers" })
      results = store:topic("results", { cleanup_policy = "compact" })
    end)
    after_each(function() nginx:stop() end)

    -- Each job is Lua code.
    local function serve()
      local source = disk.read(scripts.root .. "/examples/nginx/work_queue.lua")
      source = source:gsub("ngx.sleep%b()", "do return loadstring(text)() end")
      disk.write(folder .. ".lua", source)
      nginx = server.start {
        workers = 2, init_worker = ("dofile(%q).start(%q)"):format(folder .. ".lua", path),
      }
    end

    local function outcome(count)
      assert(results:wait(count - 1, 60000))
      local deadline = os.time() + 60
      repeat
        local stats = scripts.sediment(path, "queue", "jobs", "--json")
      until stats:find '"leased":0' and stats:find '"waiting":0' and stats:find '"backlog":0'
        or os.time() > deadline
      nginx:stop()
      assert.equal(count, results:latest())
      return store:table "results"
    end

    it("takes over from a consumer group, once its last member has left", function()
      for p = 0, 3 do
        assert(jobs:append("old" .. p, "return 'again'", { partition = p }))
        assert(results:append("old" .. p, "done: once"))
        assert(jobs:append("new" .. p, "return 1", { partition = p, headers = { attempt = 2 } }))
      end
      local consumer = assert(store:consumer { group = "workers", topics = { "jobs" } })
      assert(consumer:poll() and consumer:commit { jobs = { [0] = 1, 1, 1, 1 } })
      serve()
      local deadline = os.time() + 60
      repeat assert(os.time() < deadline) until nginx:log():find "has a running consumer"
      assert(consumer:close())
      local found = outcome(8)
      for p = 0, 3 do
        assert.same({ "done: once", "done: 1" }, { found:get("old" .. p), (found:get("new" .. p)) })
      end
    end)

    it("keeps the result of the newer job, also from another partition", function()
      local late = "while not require('resty.sediment').open(%q):kv('results'):get(%q) do "
        .. "ngx.sleep(0.01) end error 'old'"
      for name, p in pairs { same = 0, moved = 1 } do
        assert(jobs:append(name, late:format(path, name), { partition = 0 }))
        assert(jobs:append(name, "return 'new'", { partition = p, timestamp = support.now + p }))
      end
      serve()
      local found = outcome(2)
      assert.same({ "done: new", "done: new" }, { found:get "same", (found:get "moved") })
    end)

    it("reports a job that never returns as failed", function()
      assert(jobs:append("exits", "ngx.exit(0)"))
      serve()
      assert.matches("^failed: ", outcome(1):get "exits")
    end)
  end)

  it("feature_flags shows every worker the same, also after a restart", function()
    local function checkouts()
      local counts = {}
      for which in ask("-Z", "/?[1-100]"):gmatch "the (%w+) checkout" do counts[which] = (counts[which] or 0) + 1 end
      return counts
    end
    start "feature_flags"
    assert.same({ old = 100 }, checkouts())
    assert.equal("204", ask("-X PUT -d on -w '%{http_code}'", "/flags/new-checkout"))
    assert.same({ new = 100 }, checkouts())
    ask("-X PUT -d 7", "/flags/limit")
    stop()
    start "feature_flags"
    assert.same({ new = 100 }, checkouts())
    assert.equal("limit = 7\nnew-checkout = on", ask("", "/flags"))
    ask("-X DELETE", "/flags/new-checkout")
    assert.same({ old = 100 }, checkouts())
    assert.equal("404", ask("-o /dev/null -w '%{http_code}'", "/flags/new-checkout"))
    for _, value in ipairs { "9223372036854775807", "null", "日本語", "" } do
      ask("-X PUT -d '" .. value .. "'", "/flags/gr%C3%B6%C3%9Fe")
      assert.equal("größe = " .. value .. "\nlimit = 7", ask("", "/flags"))
    end
    assert(support.open(folder .. "/store"):topic("flags"):append("limit", "late"))
    assert.equal("late", ask("", "/flags/limit"))
    disk.write(folder .. "/large", ("x"):rep(40000))
    assert.equal("204", ask("-o /dev/null -w '%{http_code}' -X PUT --data-binary @" .. folder .. "/large", "/flags/large"))
    assert.equal(40000, #ask("", "/flags/large"))
    disk.write(folder .. "/large", ("x"):rep(1048576))
    local chunked = "-o /dev/null -w '%{http_code}' -H 'Transfer-Encoding: chunked' -X PUT --data-binary @"
    local status = ask(chunked .. folder .. "/large", "/flags/large")
    assert.equal(status == "204" and 1048576 or 40000, #ask("", "/flags/large"))
    assert.equal("405", ask("-X PATCH -o /dev/null -w '%{http_code}'", "/flags/limit"))
    no_errors()
  end)

  it("rate_limiter counts over all workers and over a restart", function()
    start "rate_limiter"
    local function statuses(n, client)
      local count = {}
      for status in ask("-Z --parallel-immediate -o /dev/null -w '%{http_code} '", ("/?client=%s&[1-%d]"):format(client, n)):gmatch "%d+" do
        count[status] = (count[status] or 0) + 1
      end
      return count["200"] or 0, count["429"] or 0
    end
    assert.same({ 20, 40 }, { statuses(60, "ann") })
    assert.same({ 5, 0 }, { statuses(5, "bob") })
    for _, client in ipairs { "9007199254740992", "9007199254740993", "zo%C3%AB", "" } do
      assert.same({ 20, 1 }, { statuses(21, client) })
    end
    local seconds = tonumber(ask("-i", "/?client=ann"):match "Retry%-After: (%d+)")
    assert.truthy(seconds >= 1 and seconds <= 60, seconds)
    stop()
    start "rate_limiter"
    assert.same({ 15, 5 }, { statuses(20, "bob") })
    support.now = (os.time() - 1) * 1000
    assert(support.open(folder .. "/store"):table("counters", { shared = true })
      :expire("ann", "1ms"))
    assert.same({ 20, 5 }, { statuses(25, "ann") })
    assert(support.open(folder .. "/store"):kv("counters"):put("ann", 0))
    assert.same({ 20, 1 }, { statuses(21, "ann") })
    assert.matches("Retry%-After: %d", ask("-i", "/?client=ann"))
    no_errors()
  end)

  it("login keeps a user over a restart, renews the login, and ends it", function()
    start "login"
    local jar = "-b '" .. folder .. "/cookies' -c '" .. folder .. "/cookies' "
    local function log_in() return ask(jar .. "-d 'user=ann&password=secret'", "/login") end
    assert.matches("401", ask("", "/"))
    assert.matches("401", ask("-d 'user=ann&password=wrong'", "/login"))
    assert.matches("401", ask("-d 'user=zoë&password'", "/login"))
    assert.matches("401", ask("-b session=日本語", "/"))
    assert.equal("welcome, ann", log_in())
    stop()
    start "login"
    support.now = (os.time() - 1) * 1000
    local logins = support.open(folder .. "/store"):table("logins", { shared = true })
    assert(logins:expire((logins:pairs()()), "10m"))
    assert.equal("hello, ann", ask(jar, "/"))
    assert.is_true(logins:ttl((logins:pairs()())) >= 30 * 60000)
    assert(logins:expire((logins:pairs()()), "1ms"))
    assert.matches("401", ask(jar, "/"))
    log_in()
    local old_cookie = "-b session=" .. disk.read(folder .. "/cookies"):match "session%s+(%S+)"
    assert.equal("hello, ann", ask(old_cookie, "/"))
    assert.equal("goodbye", ask(jar .. "-X POST", "/logout"))
    assert.matches("401", ask(old_cookie, "/"))
    no_errors()
  end)

  it("work_queue does every job that it accepted, whoever dies", function()
    local MD5 = scripts.shell "printf text | md5sum":match "%x+"
    start "work_queue"
    assert.equal(120, select(2, ask("-Z -d text", "/jobs/job[1-120]"):gsub("accepted", "")))
    local results = assert(support.open(folder .. "/store"):topic "results")
    local victims = disk.read(folder .. "/error.log"):gmatch "start worker process (%d+)"
    local finished, count = {}, 0
    for _, name, result in results:records { follow = true, timeout_ms = 30000 } do
      assert.equal("done: " .. MD5, result)
      if not finished[name] then finished[name], count = true, count + 1 end
      if count == 20 or count == 40 then signal("KILL", victims()) end
      if count == 60 then signal "HUP" end
      if count == 120 then break end
    end
    assert.equal(120, count)
    disk.write(folder .. "/large", ("x"):rep(40000))
    local before = results:latest()
    ask("--data-binary @" .. folder .. "/large", "/jobs/large")
    for _, name in results:records { from = before, follow = true, timeout_ms = 30000 } do
      if name == "large" then break end       -- Jobs that a rebalance repeats may come first.
    end
    assert.equal("done: " .. scripts.shell("md5sum < " .. folder .. "/large"):match "%x+", ask("", "/jobs/large"))
    ask("-d fail", "/jobs/bad")
    local offset = results:latest()
    while not ask("", "/jobs/bad"):find "^failed" do offset = assert(results:wait(offset, 30000)) end
    assert.equal("failed: it cannot be done", ask("", "/jobs/bad"))
    assert.equal("done: " .. MD5, ask("", "/jobs/job7"))
  end)
end)
