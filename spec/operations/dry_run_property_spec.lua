-- The dry run of maintenance reports what maintenance then does at that time, in random stores.
local Random = require "lifecycle.random"
local maintenance = require "sediment.admin.forecast.maintenance"
local support = require "support"

local HOUR = 3600000
local SEEDS = tonumber(os.getenv "SEEDS") or 60

local SCRIPTS = {
  last = 'return { key = function() return "keep", 2 end }',
  closed = 'return { key = function(k) if k:value() == "closed" then return "delete" end end }',
  old = 'return { key = function(k) if k.age > 9e7 then return "delete" end return "keep", 3 end }',
  segments = 'return { segment = function(s) if s.age > 9e7 then return "delete" end end }',
}

local function draw_config(r)
  local config = {
    partitions = r:int(1, 2), segment_ms = r:pick { "1h", "1d", "7d" },
    cleanup_policy = r:pick { "delete", "delete", "compact", "compact", "compact,delete" },
    retention_ms = r:pick { -1, -1, "1d", "3d" }, retention_bytes = r:pick { -1, -1, 600, "1GB" },
    policy_script = r:pick { "", "", "", "last", "closed", "old", "segments" },
    retention_groups = r:chance(0.3) and "g" or nil,
    min_compaction_lag_ms = r:pick { 0, 0, 0, "5h" },
    min_cleanable_dirty_ratio = r:pick { 0.1, 0.5 },
  }
  if r:chance(0.3) then config.max_compaction_lag_ms = "1d" end
  return config
end

local function write(r, topic, has_ttl)
  for _ = 1, r:int(1, 25) do
    local value = r:pick { "open", "open", "open", "closed", false } or nil
    local options = has_ttl and value and r:chance(0.5) and { ttl = r:pick { "2h", "2d" } } or nil
    assert(topic:append("k" .. r:int(1, 12), value, options))
  end
  if r:chance(0.5) then assert(topic:roll "all") else assert(topic:flush()) end
end

local function commit(r, store, topic)
  local offsets = {}
  for p = 0, topic:partitions() - 1 do offsets[p] = r:int(topic:earliest(p), topic:latest(p)) end
  local consumer = assert(store:consumer { group = "g", topics = { "t" } })
  assert(consumer:commit { t = offsets })
  consumer:close()
  return offsets
end

-- The records, as "partition offset", with whether the group has yet to read each.
local function records_of(topic, commits)
  local found = {}
  for offset, _, _, _, _, p in topic:records { partition = "all" } do
    found[("%d %d"):format(p, offset)] = { is_unread = offset >= commits[p] }
  end
  return found
end

local function compare(before, after)
  local gone, unread, added = 0, 0, 0
  for id, record in pairs(before) do
    if not after[id] then gone, unread = gone + 1, unread + (record.is_unread and 1 or 0) end
  end
  for id in pairs(after) do added = added + (before[id] and 0 or 1) end
  return gone, unread, added
end

local function build(r)
  local buffer = r:pick { 300, 1000000 }
  local store = support.open(nil, { options = { log_cleaner_dedupe_buffer_size = buffer } })
  for name, script in pairs(SCRIPTS) do assert(store:policy(name, script)) end
  local config = draw_config(r)
  local topic = assert(store:topic("t", config))
  local has_ttl = config.cleanup_policy == "compact" and r:chance(0.5)
  for _ = 1, r:int(1, 6) do
    support.now = support.now + r:pick { 1, 6, 20 } * HOUR
    write(r, topic, has_ttl)
    if r:chance(0.2) then assert(store:maintain()) end
  end
  return store, topic, config
end

local NOTHING = {
  records = 0, script_records = 0, compacted_records = 0, limit_records = 0, expired_keys = 0,
  script_keys = 0, groups = {},
}

-- Returns whether the dry run has announced exact counts of some records.
local function check(seed)
  local r = Random.new(seed)
  local store, topic, config = build(r)
  local commits = commit(r, store, topic)
  local at = support.now + r:pick { 0, 3, 30, 100, 300 } * HOUR
  local before, row = records_of(topic, commits), NOTHING
  for _, each in ipairs((maintenance.plan(store, at))) do
    if each.topic == "t" then row = each end
  end
  support.now = at
  local report = assert(store:maintain())
  local gone, unread, added = compare(before, records_of(topic, commits))
  local label = ("%s, script %q, retention %s and %s"):format(config.cleanup_policy,
    config.policy_script, config.retention_ms, config.retention_bytes)
  local only_expires = config.policy_script == "" and config.cleanup_policy == "compact"
  if only_expires then assert.equal(added, row.expired_keys, label) end
  if row.estimate then return false end
  assert.equal(gone, row.records + row.script_records + row.compacted_records + row.limit_records,
    label)
  assert.equal(report.expired, row.script_keys, label)
  local lost = row.groups[1] and row.groups[1].records or 0
  assert.is_true(lost >= unread and lost <= gone, label)
  if config.cleanup_policy == "compact" and row.records == 0 then
    assert.equal(unread, lost, label)
    assert.equal(added, row.expired_keys + row.script_keys, label)
  end
  return gone > 0
end

describe("the dry run of maintenance", function()
  after_each(support.cleanup)

  it("equals what maintenance then does", function()
    local exact, failures = 0, {}
    for seed = 1, SEEDS do
      local ok, result = pcall(check, seed)
      if not ok then failures[#failures + 1] = ("%d: %s"):format(seed, result.message or result) end
      if ok and result then exact = exact + 1 end
      support.cleanup()
    end
    assert.equal("", table.concat(failures, "\n"))
    assert.is_true(exact > SEEDS / 4)
  end)

  it("equals what store.max.bytes takes after retention", function()
    local taken = 0
    for seed = 1, SEEDS / 10 do
      local r, store, topics = Random.new(seed), support.open(), {}
      for i, retention in ipairs { "1d", -1, -1 } do
        topics[i] = assert(store:topic("t" .. i, {
          retention_ms = retention, retention_bytes = i < 3 and "1GB" or -1,
        }))
      end
      for _ = 1, 30 do
        local topic = topics[r:pick { 1, 1, 2, 2, 2, 3 }]
        support.now = support.now + 2 * HOUR
        for _ = 1, r:int(1, 3) do assert(topic:append("k", ("x"):rep(100000))) end
        assert(topic:roll())
      end
      assert(store:set_defaults { store_max_bytes = r:int(2, 5) .. "MB" })
      local announced = { t1 = 0, t2 = 0, t3 = 0 }
      for _, row in ipairs((maintenance.plan(store))) do
        announced[row.topic], taken = row.records + row.limit_records, taken + row.limit_records
      end
      assert(store:maintain())
      assert.same(announced, { t1 = topics[1]:earliest(), t2 = topics[2]:earliest(), t3 = 0 })
    end
    assert.is_true(taken > 0)
  end)
end)
