-- The plan's estimate for what has no size cap, against the blocks of real runs.
local capacity = require "sediment.admin.disk.capacity"
local scripts = require "scripts"
local support = require "support"
local year = require "year"

local HOUR, DAY = 3600000, 86400000
local VALUE = ("v"):rep(1000)

describe("the plan's estimate", function()
  local path, store
  local written = 0

  before_each(function() path, store = support.begin() end)
  after_each(support.cleanup)

  local function row_of(name, plan)
    for _, row in ipairs((plan or capacity.plan(store)).topics) do
      if row.topic == name then return row end
    end
  end

  local function blocks(pattern)
    local total = 0
    for name, size in pairs((year.disk_use(path))) do
      if name:find(pattern) then total = total + size end
    end
    return total
  end

  -- Appends 100 kB, and runs maintenance `ms` later.
  local function write(topic, ms, keys)
    for _ = 1, 100 do
      written = written + 1
      assert(topic:append(written % keys, VALUE))
    end
    support.now = support.now + ms
    assert.equal(0, store:maintain().failed)
  end

  for name, config in pairs {
    ["retention by time"] = { retention_ms = "1d", segment_ms = "12h" },
    ["segments that roll by size"] =
      { retention_ms = "1d", segment_bytes = "150kB", partitions = 2 },
    compaction = { cleanup_policy = "compact", segment_bytes = "300kB" },
    ["a high dirty ratio"] =
      { cleanup_policy = "compact", segment_bytes = "150kB", min_cleanable_dirty_ratio = 0.8 },
    ["two days of history"] =
      { cleanup_policy = "compact", segment_bytes = "150kB", min_compaction_lag_ms = "2d" },
    ["compaction by time alone"] = { cleanup_policy = "compact", segment_bytes = "150kB",
      min_cleanable_dirty_ratio = 1, max_compaction_lag_ms = "2d" },
    ["compaction and retention"] =
      { cleanup_policy = "compact,delete", segment_bytes = "150kB", retention_ms = "1d" },
  } do
    it("is above the later peak, and near it, with " .. name, function()
      local topic, peak = assert(store:topic("t", config)), 0
      local keys = config.retention_ms and 1000000 or 300
      for _ = 1, 4 do write(topic, 2 * HOUR, keys) end
      local estimate = row_of("t").estimate
      for i = 1, 36 do
        write(topic, 2 * HOUR, keys)
        if i > 10 then peak = math.max(peak, blocks "^t%-") end
      end
      assert.is_true(peak <= estimate and peak > estimate / 6, peak / estimate)
    end)
  end

  it("counts the blocks of small segments, and does not depend on the clock", function()
    local topic = assert(store:topic("t", { retention_ms = "2d", segment_ms = "1h" }))
    local estimate
    for i = 1, 30 do
      assert(topic:append("k", "v"))
      support.now = support.now + 2 * HOUR
      assert(store:maintain())
      if i == 5 then estimate = row_of("t").estimate end
    end
    assert.is_true(blocks "^t%-" <= estimate)
    local later = row_of("t").estimate
    support.now = support.now + 1000 * DAY
    assert.equal(later, row_of("t").estimate)
  end)

  it("says why it has none, and how fast an unlimited topic grows", function()
    local topic = assert(store:topic("t", { retention_ms = -1 }))
    for _ = 1, 10 do write(topic, DAY, 100) end
    local row, before = row_of "t", blocks "^t%-"
    for _ = 1, 10 do write(topic, DAY, 100) end
    local share = (blocks "^t%-" - before) / (10 * row.growth_per_day)
    assert.is_true(share > 0.8 and share <= 1, share)
    assert.same({ nil, "nothing limits its growth" }, { row.estimate, row.no_estimate })
    assert(assert(store:topic("young", { retention_ms = "7d" })):append("k", "v"))
    assert.matches("too little time", row_of("young").no_estimate)
    assert.is_true(capacity.plan(store).estimate > blocks "^t%-")
  end)

  -- Appends `count` records, evenly dated from `first` to `last` days ago.
  local function dated(topic, count, first, last)
    for i = 1, count do
      local age = math.floor((first + (last - first) * i / count) * DAY)
      assert(topic:append("k", VALUE, { timestamp = support.now - age }))
    end
  end

  for name, loads in pairs {
    ["a backdated first record"] = { { 1, 29, 29 }, { 1000, 1, 0 } },
    ["a backdated last record"] = { { 1000, 1, 0 }, { 1, 0.9, 0.9 } },
    ["a backdated record in the middle"] = { { 500, 1, 0.5 }, { 1, 29, 29 }, { 500, 0.5, 0 } },
    ["a record from the future"] = { { 1000, 1, 0 }, { 1, -20, -20 } },
    ["a quiet period before the launch"] = { { 500, 20, 1 }, { 1000, 1, 0 } },
    ["a quiet period and a launch hours ago"] = { { 20, 20, 1 }, { 250, 0.25, 0 } },
    ["a pause of weeks"] = { { 1000, 21, 20 }, { 1200, 1.2, 0 } },
    ["a daily cycle"] =
      { { 900, 2, 1.7 }, { 100, 1.7, 1 }, { 900, 1, 0.7 }, { 100, 0.7, 0 } },
  } do
    it("finds the usual write rate despite " .. name, function()
      local config = { retention_ms = "30d", segment_bytes = "1MiB",
        message_timestamp_after_max_ms = "30d" }
      dated(assert(store:topic("even", config)), 1000, 1, 0)
      local topic = assert(store:topic("t", config))
      for _, load in ipairs(loads) do dated(topic, load[1], load[2], load[3]) end
      local ratio = row_of("t").estimate / row_of("even").estimate
      assert.is_true(ratio > 0.85 and ratio < 1.3, ratio)
    end)
  end

  it("does not take a burst and one early record for a rate", function()
    local topic = assert(store:topic("t", { retention_ms = "7d" }))
    dated(topic, 1, 6, 6)
    dated(topic, 100, 0, 0)
    assert.matches("too little time", row_of("t").no_estimate)
  end)

  for name, cold in pairs { ["hot keys"] = 0, ["hot keys beside old ones"] = 20 } do
    it("covers what arrives between two cleaner passes, with " .. name, function()
      local topic = assert(store:topic("t", { cleanup_policy = "compact", segment_bytes = "50kB" }))
      for i = 1, cold do assert(topic:append("cold" .. i, VALUE)) end
      support.now = support.now + 30 * DAY
      local peak, estimate = 0, nil
      for _ = 1, 4 do
        for i = 1, 1500 do
          support.now = support.now + 10
          assert(topic:append(i % 10, VALUE))
        end
        peak = math.max(peak, blocks "^t%-")
        assert(store:maintain())
        estimate = estimate or row_of("t").estimate
      end
      assert.is_true(peak <= estimate and peak > estimate / 4, peak / estimate)
    end)
  end

  -- Each hour has 10 writes, to the keys that `key_of` returns for their numbers.
  local function sessions(kv, days, key_of)
    for _ = 1, days do
      for _ = 1, 240 do
        written, support.now = written + 1, support.now + HOUR / 10
        assert(kv:put(key_of(written), VALUE:rep(4), { ttl = "20d" }))
      end
      assert(store:maintain())
    end
  end

  for name, writes in pairs { once = 1, ["three times"] = 3 } do
    it("extrapolates to their ttl the keys that are written " .. name, function()
      local kv = assert(store:kv "t")
      assert(store:topic("t", { segment_bytes = "300kB" }))
      local function key_of(n) return math.floor(n / writes) end
      sessions(kv, 2, key_of)
      local row = row_of "t"
      sessions(kv, 22, key_of)
      local share = blocks "^t%-" / row.estimate
      assert.is_true(share <= 1 and share > 1 / 6, share)
      assert.is_true(blocks "^sediment%.table" <= row.table.estimate)
      assert.same({ "compaction", "extrapolated" }, { row.basis, row.ttl_growth })
      assert.is_nil(row_of("t").ttl_growth)
    end)
  end

  it("expects no growth from keys whose ttl is renewed", function()
    local kv = assert(store:kv "t")
    assert(store:topic("t", { segment_bytes = "50kB" }))
    sessions(kv, 2, function(n) return n % 50 end)
    assert.is_nil(row_of("t").ttl_growth)
  end)

  it("says that keys with a ttl may grow if it cannot tell how fast", function()
    assert(assert(store:kv "t"):put("k", "v", { ttl = "30d" }))
    assert.equal("unknown", row_of("t").ttl_growth)
    assert(store:close())
    local shown = scripts.shell(scripts.quote(scripts.root .. "/bin/sediment") .. " plan --store "
      .. path)
    assert.matches("keys with a ttl may still grow.*Add the growth of: t\n", shown)
  end)

  for name, batch in pairs { ["one at a time"] = 1, ["in batches"] = 20 } do
    it("follows the bytes of the last day if larger records arrive " .. name, function()
      local topic = assert(store:topic("t", { retention_ms = "30d", segment_bytes = "100kB" }))
      for i = 1, 2000, batch do -- 100 a day
        local records = {}
        for j = 1, batch do records[j] = { key = "k", value = i > 1700 and VALUE or "v" } end
        support.now = support.now + batch * DAY / 100
        assert(topic:append_batch(records))
      end
      local ratio = row_of("t").estimate / (30 * 100 * #VALUE)
      assert.is_true(ratio > 1.15 and ratio < 2, ratio)
    end)
  end

  -- Each hour creates and deletes 5 keys of 1 kB.
  local function deletions(topic, hours)
    for _ = 1, 5 * hours do
      written, support.now = written + 1, support.now + HOUR / 5
      assert(topic:append(VALUE .. written, "v") and topic:append(VALUE .. written, nil))
    end
    assert(topic:roll() and topic:compact { force = true })
  end

  for name, old in pairs { ["a new topic"] = 0, ["an old topic"] = 8 } do
    it("extrapolates to delete.retention.ms the tombstones of " .. name, function()
      local topic = assert(store:topic("t",
        { cleanup_policy = "compact", delete_retention_ms = "30d", segment_bytes = "100kB" }))
      local records = {}
      for i = 1, 5000 do records[i] = { key = tostring(i % 20), value = "v" } end
      for _ = 1, old do
        assert(topic:append_batch(records))
        support.now = support.now + 40 * DAY
      end
      deletions(topic, 48)
      local row = row_of "t"
      local ratio = row.estimate / (30 * 24 * 5 * #VALUE)
      assert.is_true(ratio > 2.5 and ratio < 5, ratio)
      assert.same({ "extrapolated" }, { row.tombstone_growth, row.ttl_growth })
      assert(store:topic("t", { delete_retention_ms = "1d" }))
      assert.is_nil(row_of("t").tombstone_growth)
    end)
  end

  it("expects the tombstones of keys that have yet to expire", function()
    local topic = assert(store:topic("t",
      { cleanup_policy = "compact", delete_retention_ms = "30d", segment_bytes = "100kB" }))
    for i = 1, 120 do
      support.now = support.now + HOUR / 5
      assert(topic:append(VALUE .. i, "v", { ttl = "2d" }))
    end
    assert.is_true(row_of("t").estimate > 2.5 * 30 * 120 * #VALUE)
  end)

  it("names a topic whose tombstones show no rate, unless they are few", function()
    local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
    assert(topic:append("k", nil))
    assert.is_nil(row_of("t").tombstone_growth)
    for i = 1, 500 do assert(topic:append(i, nil)) end
    assert(store:close())
    assert.matches("tombstones may still grow.*Add the growth of: t\n",
      (scripts.sediment("/", "plan", "--store", path)))
  end)

  it("extrapolates the table files of a capped topic to the ttl, or to the cap", function()
    local topic = assert(store:topic("t", { cleanup_policy = "compact,delete", retention_ms = -1,
      retention_bytes = "1GB", segment_bytes = "1MB" }))
    local value = VALUE:rep(10)
    for i = 1, 100 do
      support.now = support.now + DAY / 100
      assert(topic:append(i, value, { ttl = "100d" }))
    end
    local row = row_of "t"
    assert.same({ "size", "extrapolated" }, { row.basis, row.ttl_growth })
    assert.is_true(row.table.estimate > 2.4 * 100 * 100 * #value)
    assert(store:topic("t", { retention_bytes = "10MB" }))
    assert.is_true(row_of("t").table.estimate < 50e6)
    assert(store:close())
    assert.matches("its size cap\n  table files[^\n]* a whole ttl",
      (scripts.sediment("/", "plan", "--store", path)))
  end)

  it("names the corruption that hides a write rate", function()
    local topic = assert(store:topic("t", { retention_ms = "7d" }))
    for _ = 1, 3 do write(topic, 2 * HOUR, 100) end
    assert(topic:roll() and store:close())
    support.damaged()
    local file = assert(io.open(path .. "/t-0/00000000000000000000.log", "r+b"))
    assert(file:seek("set", 100) and file:write "XXXX" and file:close())
    store = support.open(path, { readonly = true })
    assert.matches("cannot be read %(corrupt%)", row_of("t").no_estimate)
  end)

  it("follows the local retention of a tiered topic", function()
    path = support.path()
    store = support.open(path, { options = { ["remote.storage.url"] = "file://" .. path .. "2" } })
    local topic, peak = assert(store:topic("t", { remote_storage_enable = true, retention_ms = -1,
      local_retention_ms = "12h", segment_ms = "6h" })), 0
    for _ = 1, 15 do write(topic, 2 * HOUR, 100) end
    local estimate = row_of("t").estimate
    for _ = 1, 15 do
      write(topic, 2 * HOUR, 100)
      peak = math.max(peak, blocks "^t%-")
    end
    assert.is_true(peak <= estimate and peak > estimate / 2, peak / estimate)
  end)

  it("covers a shared table and a snapshot, and accounts for every file", function()
    local kv = assert(store:kv "t")
    for i = 1, 2000 do assert(kv:put(i, VALUE)) end
    assert(assert(store:table("t", { snapshot = true })):close())
    assert(assert(store:kv "old"):put("k", "v") and store:delete_topic "old")
    assert(store:transaction(function(tx) tx:put(kv, 1, VALUE) end))
    local plan, peak = capacity.plan(store), 0
    local row = row_of("t", plan)
    assert.is_true(row.table.actual > 4000000 and plan.journal.actual > 0)
    assert.same(row.table, plan.tables)
    assert.equal(plan.actual,
      row.actual + plan.tables.actual + plan.journal.actual + plan.other.actual)
    for i = 1, 10000 do
      assert(kv:put(i % 2000 + 1, VALUE))
      if i % 500 == 0 then peak = math.max(peak, blocks "^sediment%.table") end
    end
    assert.is_true(peak > row.table.actual and peak <= row.table.estimate)
  end)

  it("expects the table that maintenance builds for keys with a ttl", function()
    local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
    for i = 1, 5000 do assert(topic:append(i, VALUE, { ttl = "1d" })) end
    local part = row_of("t").table
    assert(store:maintain())
    assert.equal(0, part.actual)
    assert.is_true(blocks "^sediment%.table" > 5000000)
    assert.is_true(part.estimate > 2 * blocks "^sediment%.table")
  end)

  it("leaves room in a queue's state for the tasks that await a retry", function()
    local topic, value = assert(store:topic("t", {})), VALUE:rep(40)
    local queue = assert(store:queue("t", { group = "g" }))
    for _ = 1, 1000 do assert(topic:append("k", value)) end
    local row = row_of "t.g.state"
    assert.same({ topic = "t", group = "g" }, row.queue)
    for task in function() return queue:take { max = 20 } end do assert(queue:retry(task)) end
    assert.is_true(blocks "^sediment%.table" > 40000000)
    assert.is_true(blocks "^sediment%.table" <= row.table.estimate)
    assert.is_true(blocks "^t%.g%.state" <= row.estimate)
    assert(queue:close())
  end)

  it("is printed by the command, also as JSON", function()
    assert(assert(store:kv "users"):put("k", "v"))
    assert(store:topic("mail", {}))
    assert(assert(store:queue("mail", { group = "g" })):close())
    assert(store:close())
    local command = scripts.quote(scripts.root .. "/bin/sediment") .. " plan --store " .. path
    local shown = scripts.shell(command)
    for _, line in ipairs {
      "\nusers .- compaction, with its present keys\n  table files ",
      "\nmail%.g%.state .- a queue's state",
      "\njournal +0 B +85.2 MB",
      "the store needs up to [%d.]+ MB.\nAdd the growth of: mail, mail.g.dead\n",
    } do
      assert.matches(line, shown)
    end
    local plan = require("cjson").decode(scripts.shell(command .. " --json"))
    assert.same({ 0, true }, { plan.worst_case, plan.estimate_fits })
    assert.is_true(plan.estimate > plan.tables.estimate + plan.journal.estimate)
    assert.equal("compaction", row_of("users", plan).basis)
  end)
end)
