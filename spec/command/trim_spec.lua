local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"
local trimming = require "sediment.admin.trim"

local T0 = 1700000000000
local HOLD = "return { segment = function() error 'it must not run' end }"

describe("sediment trim", function()
  local directory, store

  before_each(function()
    support.now = os.time() * 1000 -- The command uses the real clock.
    directory, store = commands.begin()
  end)
  after_each(function()
    support.cleanup()
    support.now = T0
  end)

  local function sediment(line)
    local words = {}
    for word in (line .. " --store store"):gmatch "%S+" do words[#words + 1] = word end
    return scripts.sediment(directory, (table.unpack or unpack)(words))
  end

  local function trim(line) return (support.succeeded(sediment("trim " .. line))) end

  -- Each partition gets the offsets 0 to 9, with the timestamps T0 to T0 + 9.
  local function fill(config, name)
    config.retention_ms = -1
    local topic = assert(store:topic(name or "t", config))
    for p = 0, topic:partitions() - 1 do
      for i = 0, 9 do assert(topic:append("k" .. i, i, { partition = p, timestamp = T0 + i })) end
    end
    return topic
  end

  local function starts(topic)
    local list = {}
    for p = 0, topic:partitions() - 1 do list[p + 1] = topic:earliest(p) end
    return list
  end

  local function commit(group, by_partition)
    local consumer = assert(store:consumer { group = group, topics = { "t" } })
    assert(consumer:commit { t = by_partition } and consumer:close())
  end

  local function rejects(topic, status, pattern, line)
    local before = starts(topic)
    local _, planned, planned_status = sediment("trim --dry-run " .. line)
    local stdout, stderr, its_status = sediment("trim " .. line)
    assert.matches(pattern, stderr)
    assert.same({ "", status }, { stdout, its_status })
    assert.same({ stderr, status }, { planned, planned_status })
    assert.same(before, starts(topic))
  end

  it("deletes before an offset, a time or the end", function()
    local topic = fill { partitions = 2 }
    assert.equal("t-1: deleted offsets 0 to 2 (up to 3 records)\n", trim "t --before 3 -p 1")
    assert.equal("t-0: deleted offsets 0 to 1 (up to 2 records)\nt-1: nothing to delete\n",
      trim("t --before @" .. T0 + 2))
    assert.same({ 2, 3 }, starts(topic))
    assert.matches("t%-0: would delete offsets 2 to 9", trim "t --before latest --dry-run")
    assert.same({ 2, 3 }, starts(topic))
    trim "t --before latest"
    assert.same({ 10, 10 }, starts(topic))
    assert.equal(10, topic:append("k", "v", { partition = 0 }))
  end)

  it("says that a running group may still read the records", function()
    fill {}
    local consumer = assert(store:consumer { group = "g", topics = { "t" } })
    assert(consumer:poll { max = 1 } and consumer:commit())
    assert.matches("group 'g' would lose up to 9 unread records; it is running",
      trim "t --before latest --dry-run")
    assert(consumer:close())
    assert.matches("group 'g' lost up to 9 unread records\n", trim "t --before latest")
  end)

  it("succeeds if there is nothing to delete", function()
    local topic = fill { retention_groups = "billing" }
    assert(topic:delete_records(5))
    for _, before in ipairs { "3", "5", "earliest", "1960-01-01", "@" .. T0 } do
      assert.equal("t-0: nothing to delete\n", trim("t --before " .. before))
    end
  end)

  it("trims a topic with an empty cleanup.policy, as delete_records does", function()
    local topic = fill { cleanup_policy = "" }
    trim "t --before 4"
    assert.same({ 4 }, starts(topic))
  end)

  it("keeps every record from a time on if timestamps are out of order", function()
    local topic = assert(store:topic("t", { retention_ms = -1 }))
    for i, time in ipairs { 90, 1, 2, 3, 50, 4, 60, 5 } do
      assert(topic:append("k", i, { timestamp = T0 + time }))
      if i % 3 == 0 then assert(topic:roll()) end
    end
    assert(topic:delete_records(1))
    trim("t --before @" .. T0 + 50)
    assert.same({ 4 }, starts(topic))
  end)

  it("keeps a record that is appended during the lookup of a time", function()
    local topic = fill {}
    local racing = setmetatable({}, { __name = "sediment.topic", __index = function(_, method)
      return function(_, ...)
        local result = topic[method](topic, ...)
        if method == "offset_for_time" then assert(topic:append("k", "new")) end
        return result
      end
    end })
    local cuts = require "sediment.admin.trim.cuts".before(racing, "t", { time = T0 + 99 })
    assert.same({ 10, 11 }, { cuts[1].to, topic:latest() })
  end)

  it("rejects what --force cannot override", function()
    local topic = fill { partitions = 2 }
    local compacted = fill({ cleanup_policy = "compact" }, "c")
    local internal = fill({}, "__mine")
    commit("g", { [0] = 1 })
    for _, force in ipairs { "", " --force" } do
      rejects(topic, 2, "choose it with %-%-partition", "t --before 3" .. force)
      rejects(topic, 1, "offset 11 is beyond the log end, 10", "t --before 11 -p 0" .. force)
      rejects(topic, 2, "future.*latest", "t --before @" .. support.now + 3600000 .. force)
      rejects(topic, 1, "no partition 2", "t --before latest -p 2" .. force)
      rejects(topic, 1, "missing", "missing --before latest" .. force)
      rejects(compacted, 1, "cleanup.policy is compact", "c --before latest" .. force)
      rejects(internal, 1, "internal", "__mine --before latest" .. force)
      rejects(topic, 1, "internal", "__consumer_offsets --before latest" .. force)
    end
    assert.equal(2, select(3, sediment "trim t"))
    assert.is_nil((store:topic "missing"))
  end)

  it("needs --force if retention.groups holds a record of any partition", function()
    local topic = fill { partitions = 2, retention_groups = "billing" }
    rejects(topic, 1, "%-%-force.*group 'billing'", "t --before 1 -p 0")
    commit("billing", { [0] = 10 })
    rejects(topic, 1, "group 'billing'", "t --before latest")
    commit("billing", { [1] = 4 })
    rejects(topic, 1, "group 'billing'", "t --before 5 -p 1")
    assert.not_matches("billing", trim "t --before 4 -p 1")
    assert.matches("group 'billing' lost up to 6 unread records", trim "t --before latest --force")
    assert.same({ 10, 10 }, starts(topic))
  end)

  it("does not count a commit beyond the log end as a release", function()
    local topic = fill { retention_groups = "billing" }
    commit("billing", { [0] = 99 })
    rejects(topic, 1, "group 'billing'", "t --before latest")
  end)

  it("needs --force with a policy script, even that of the store's defaults", function()
    assert(store:policy("hold", HOLD))
    local own = fill({ policy_script = "hold" }, "own")
    rejects(own, 1, "policy script 'hold'", "own --before 1")
    support.succeeded(sediment "defaults --set policy.script=hold")
    local inherited = fill {}
    rejects(inherited, 1, "policy script 'hold'", "t --before 1")
    trim "t --before 1 --force"
    assert.same({ 1 }, starts(inherited))
  end)

  it("needs --force for a table without a kind, unless that has a retention", function()
    local filled = fill({}, "filled")
    support.succeeded(sediment "put filled k v")
    assert(store:kv("former"):put("k", "v"))
    local former = assert(store:topic("former", { cleanup_policy = "delete" }))
    for name, topic in pairs { filled = filled, former = former } do
      assert.equal("none", topic:config().kind)
      rejects(topic, 1, "holds a table", name .. " --before 1")
      assert(topic:alter { retention_bytes = "1GB" })
      trim(name .. " --before 1")
    end
  end)

  it("needs --force for compact,delete, and then updates the shared table", function()
    local topic = fill { cleanup_policy = "compact,delete" }
    local rows = assert(store:table("t", { shared = true }))
    rejects(topic, 1, "last value", "t --before 5")
    trim "t --before 5 --force"
    assert.same({ nil, "5" }, { rows:get "k4", (rows:get "k5") })
  end)

  it("needs --force for a table that is not compacted", function()
    local topic = fill {}
    assert(store:kv "t")
    rejects(topic, 1, "%-%-force.*present rows", "t --before 5")
    trim "t --before 5 --force"
    assert.same({ 5 }, starts(topic))
  end)

  it("prints commands that move a group only where the trim has passed it", function()
    fill { partitions = 3 }
    local group = "-it's\27"
    commit(group, { [0] = 1, [1] = 8, [2] = 4 })
    local count = 0
    for line in trim("t --before @" .. T0 + 5):gmatch "\n +sediment ([^\n]+)" do
      local words = scripts.shell("bash -c " .. scripts.quote("printf '%s\\n' " .. line))
      local list = {}
      for word in words:gmatch "[^\n]+" do list[#list + 1] = word end
      support.succeeded(scripts.sediment(directory, (table.unpack or unpack)(list)))
      count = count + 1
    end
    local moved = store:group(group).offsets.t
    assert.same({ 2, 5, 8, 5 }, { count, moved[0].offset, moved[1].offset, moved[2].offset })
  end)

  it("names each group that had not read the records", function()
    fill { partitions = 2 }
    commit("done", { [0] = 10, [1] = 10 })
    commit("partly", { [0] = 10 })
    commit("100%s\27[2J", { [0] = 9, [1] = 10 })
    local member = assert(store:consumer { group = "joined", topics = { "t" } })
    assert.same({
      "group '100%s\\x1b[2J' lost up to 1 unread record",
      "group 'joined' lost up to 20 unread records; it is running, and may still read them until "
        .. "it restarts",
      "group 'partly' lost up to 10 unread records",
    }, { trim "t --before latest":gsub("\n  [^\n]*", ""):match "(group.-)\n(group.-)\n(.-)\n$" })
    assert(member:close())
  end)

  it("prints JSON", function()
    fill { retention_groups = "billing" }
    local expected = '{"from":0,"partition":0,"records":4,"to":4,"topic":"t"}\n'
      .. '{"group":"billing","held":true,"seek":["sediment groups billing --seek 4 --topic t '
      .. '--store store"],"topic":"t","unread":4}\n'
    assert.equal(expected, trim "t --before 4 --force --json --dry-run")
    assert.equal(expected, trim "t --before 4 --force --json")
  end)

  it("holds a queue's backlog by its cursor, and leaves its unfinished tasks", function()
    local topic = assert(store:topic("t", {}))
    assert(topic:append("later", "v", { delay = "1h" }))
    for i = 1, 9 do assert(topic:append("k" .. i, i)) end
    local queue = assert(store:queue("t", { group = "workers" }))
    assert(queue:ack(assert(queue:take())))
    assert(queue:retry(assert(queue:take())))
    local leased = assert(queue:take())
    assert.is_true(store:group("workers").offsets.t[0].offset < 4)
    rejects(topic, 1, "group 'workers'", "t --before 5")
    assert.matches("would keep its copies of 3", trim "t --before 4 --dry-run")
    assert.equal("t-0: deleted offsets 0 to 3 (up to 4 records)\nqueue 'workers' keeps its copies "
      .. "of 3 unfinished records, which its workers still get\n", trim "t --before 4")
    assert(queue:ack(leased))
    assert.equal(0, queue:stats().lost)
    assert.matches("group 'workers' lost up to 6 unread records\n  it is a queue[^\n]*\n$",
      trim "t --before latest --force")
    local stats = queue:stats()
    assert.same({ 6, 1, 1 }, { stats.lost, stats.waiting, stats.delayed })
  end)

  describe("with jobs", function()
    local function run(group, members, options)
      commands.write(("return { group = '%s', %s }"):format(group, members))
      support.succeeded(sediment("run s.lua " .. (options or "")))
    end

    local function counter(name, input)
      return ("topics = { '%s' }, tables = { %s = {} }, on_record = function(r, db) "
        .. "assert(db.%s:put(r.key, r.value)) end"):format(input or "t", name, name)
    end

    it("names those whose tables can no longer be rebuilt", function()
      fill {}
      fill({}, "other")
      run("counter", counter "counts")
      run("elsewhere", counter("others", "other"))
      run("plain", "topics = { 't' }, on_record = function() end")
      run("forward", "topics = { 't' }, exactly_once = true, checkpoint = false, "
        .. "init = function(_, store) OUT = store:topic('out', {}) end, "
        .. "on_record = function(r) assert(OUT:append(r.key, r.value)) end")
      assert.matches('\n{"job":"counter","tables":%["counts"%],"topic":"t"}\n$',
        trim "t --before 2 --dry-run --json")
      assert.equal("t-0: deleted offsets 0 to 1 (up to 2 records)\n"
        .. "job 'counter' can no longer rebuild its tables: counts\n", trim "t --before 2")
      assert.not_matches("job", trim "t --before 2")
    end)

    it("prints no command for one that was behind, which a seek could move back", function()
      local topic = fill {}
      run("counter", counter "counts")
      run("plain", "topics = { 't' }, on_record = function() end")
      assert(topic:append("k", "v"))
      local output = trim "t --before latest"
      assert.equal(2, select(2, output:gsub("it is a job", "")))
      assert.not_matches("seek", output)
    end)

    it("names one that has only windows", function()
      fill {}
      run("minutes", "topics = { 't' }, windows = { w = { size_ms = 60000, grace_ms = 0, "
        .. "on_close = function() end } }, "
        .. "on_record = function(r, db) db.w:add(r.key, r, function() return 1 end) end")
      assert.matches("job 'minutes' can no longer rebuild its tables: w", trim "t --before 1")
    end)

    it("does not name one that began after the records", function()
      local topic = fill {}
      run("counter", counter "counts", "--from 5")
      assert.not_matches("job", trim "t --before 5")
      assert.matches("job 'counter'", trim "t --before 6")
      assert.same({ 6 }, starts(topic))
    end)

    it("names one whose commits or whose record are gone, unless its tables are", function()
      fill {}
      run("first", counter "a")
      assert(store:delete_topic "__sediment_jobs")
      run("second", counter "b")
      assert(store:delete_group "second")
      assert.matches("job 'first'.*job 'second'", trim "t --before 1")
      assert(store:delete_topic "b")
      assert.not_matches("second", trim "t --before 2")
    end)

    it("does not name one with views, which follow the remaining rows", function()
      fill { cleanup_policy = "compact,delete" }
      run("viewer", "views = { same = { from = 't', map = function(row) return row end } }")
      assert.not_matches("job", trim "t --before 2 --force")
    end)
  end)

  it("trims a topic whose records are in the remote tier", function()
    support.succeeded(sediment("defaults --set remote.storage.url=file://" .. directory .. "/tier"))
    local topic = fill { remote_storage_enable = true, local_retention_bytes = 0 }
    assert(topic:roll() and topic:append("k", "v"))
    support.succeeded(sediment "maintain")
    assert.equal("remote", topic:segments()[1].tier)
    assert.matches("offsets 0 to 3", trim("t --dry-run --before @" .. T0 + 4))
    trim("t --before @" .. T0 + 4)
    assert.equal(4, topic:records()())
  end)

  it("warns of unreadable commits, which then hold every record", function()
    fill { retention_groups = "billing" }
    commit("billing", { [0] = 10 })
    local path = store:topic("__consumer_offsets"):segments()[1].path
    assert(store:close())
    support.damaged()
    local bytes = disk.read(path)
    disk.write(path, bytes:sub(1, 70) .. "broken" .. bytes:sub(77))
    store = support.open(directory .. "/store")
    local topic = assert(store:topic "t")
    rejects(topic, 1, "cannot check the consumer groups.*group 'billing'", "t --before 5")
    trim "t --before 5 --force"
    assert.same({ 5 }, starts(topic))
  end)

  it("reports the partitions that it has trimmed before a failure", function()
    local topic = fill { partitions = 2 }
    local plan = trimming.plan(store, "t", "latest")
    plan.cuts[2].to = 11
    local done, _, code = trimming.perform(plan)
    assert.same({ 1, "offset_out_of_range" }, { #done, code })
    assert.same({ 10, 0 }, starts(topic))
  end)

  it("says in its help when the bytes leave the disk", function()
    assert.matches("stay%s+on%s+disk.*sediment%s+erase", trim "--help")
  end)
end)
