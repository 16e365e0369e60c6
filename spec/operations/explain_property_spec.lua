-- Builds random logs, then advances the clock and checks every prediction of topic:explain against
-- what maintenance does. SEEDS=1000 runs more of them.
local offsets = require "sediment.local.offsets"
local support = require "support"

local SCRIPTS = {
  'return { segment = function(s) if s.age < 700 then return "keep" end end }',
  'return { segment = function(s) if s.age > 150 then return "delete" end end }',
  'return { segment = function(s) if s.base_offset % 3 == 1 then return "keep" end end }',
  'return { key = function(k) if k.key == "k1" then return "keep", 2 end end }',
}
local KEYS, STEP, SPAN = 4, 50, 2500
local KV_UNIT = 432000

local function generator(seed)
  local state = seed * 7919
  local function random(n)
    state = state * 48271 % 2147483647
    return state % n + 1
  end
  return random, function(...) return (select(random(select("#", ...)), ...)) end
end

-- Makes it a topic of store:kv. Its steps are six hours, so that unread tombstones reach their end.
local function stretch(config, unit)
  for name, ms in pairs(config) do
    if name:find "_ms$" and tonumber(ms) and ms > 0 then config[name] = ms * unit end
  end
  config.cleanup_policy, config.message_timestamp_after_max_ms = "compact", "forever"
  config.segment_bytes, config.max_message_bytes, config.flush_ms = "64MiB", "16MiB", "1s"
  config.delete_retention_ms = math.max(config.delete_retention_ms, STEP * unit)
end

-- Every time is a multiple of STEP, so that rules start to apply only at such a time or 1 ms later.
local function build(seed, tiered, unit)
  local random, pick = generator(seed)
  local path = support.path()
  local url = tiered and "file://" .. support.foreign() or nil
  local store = support.open(path, { options = { remote_storage_url = url } })
  local config = {
    cleanup_policy = pick("delete", "compact", "compact", "compact,delete"),
    retention_ms = pick(-1, 300, 900),
    retention_bytes = pick(-1, -1, 0, 300),
    segment_ms = pick(200, 1000),
    min_cleanable_dirty_ratio = pick(0, 0.5, 0.9),
    min_compaction_lag_ms = pick(0, 0, 250),
    max_compaction_lag_ms = pick("forever", 600),
    delete_retention_ms = pick(0, 400, 800),
  }
  if tiered then
    support.damaged() -- Kafka cannot open the directory without its remote segments.
    config.cleanup_policy, config.remote_storage_enable = "delete", true
    config.local_retention_ms = pick(-2, 0, 100, 250)
    config.local_retention_bytes = config.retention_bytes == 0 and -2 or pick(-2, -2, 0, 200)
  end
  if unit > 1 then stretch(config, unit) end
  if random(4) == 1 then
    assert(store:policy("p", SCRIPTS[random(config.cleanup_policy == "delete" and 3 or 4)]))
    config.policy_script = "p"
  end
  local topic = assert(store:topic("t", config))
  for _ = 1, 4 + random(14) do
    support.now = support.now + pick(0, 0, STEP) * unit
    local timestamp = support.now + pick(0, 0, 0, 0, 0, -400, 500) * unit
    assert(
      topic:append("k" .. random(KEYS), pick("v", ("v"):rep(90), nil), { timestamp = timestamp })
    )
    if random(4) == 1 then assert(topic:roll()) end
    if random(7) == 1 then assert(store:maintain()) end
  end
  if seed % 5 == 0 then assert(topic:alter { retention_groups = "g" }) end
  if seed % 5 == 0 or unit > 1 then
    offsets.make_permanent(store, "g")
    local consumer = assert(store:consumer { group = "g", topics = { "t" } })
    assert(consumer:commit { t = { [0] = random(topic:latest()) } })
  end
  assert(store:close())
  return path
end

-- Whether the predicted action has reached any, and all, of a run.
local function outcome(run, topic, scripted)
  local stats, left, tombstones = topic:stats().partitions[0], 0, 0
  for offset, key, value in topic:records() do
    if offset >= run.from and offset < run.to then
      left, tombstones = left + (key == run.key and 1 or 0), tombstones + (value and 0 or 1)
    end
  end
  local start = stats.log_start_offset
  if run.key then return left < run.records, left == 0 end
  if run.action == "delete" then return start > run.from, start >= run.to end
  if run.action == "evict" then
    local first = stats.remote.local_start_offset
    return first > run.from, first >= run.to
  end
  if run.action == "purge" then return false, tombstones == 0 end
  -- A script does not move the clean offset; the runs of the keys cover these two cases.
  if scripted or run.rule == "latest_value" then return false, true end
  return stats.clean_offset > math.max(run.from, start), stats.clean_offset >= run.to
end

local function predictions(topic)
  local runs = {}
  for i = 0, KEYS do
    local key = i > 0 and "k" .. i or nil
    for _, partition in ipairs(assert(topic:explain { key = key }).partitions) do
      for _, run in ipairs(partition.runs) do
        runs[#runs + 1], run.key = run, key
      end
    end
  end
  return runs
end

describe("the predictions of explain", function()
  after_each(support.cleanup)

  it("come true", function()
    local exact, rules = 0, {}
    local seeds = tonumber(os.getenv "SEEDS" or 60)
    for seed = 1, math.floor(seeds * 4 / 3) do
      local unit = seed > seeds and KV_UNIT or 1
      local path = build(seed, seed % 4 == 0 and unit == 1, unit)
      local reader = support.open(path, { readonly = true })
      local runs, start = predictions(reader:topic "t"), support.now
      reader:close()
      local store = support.open(path)
      local topic = store:topic "t"
      assert.same(runs, predictions(topic))
      local scripted = topic:config()["policy.script"] ~= ""
      for tick = 0, SPAN / STEP * 2 do
        support.now = start + math.floor(tick / 2) * STEP * unit + tick % 2
        repeat
          local before = #topic:segments() -- A roll for eviction is not in the report.
          local report = assert(store:maintain())
        until report.segments + report.cleaned + report.rolled == 0 and #topic:segments() == before
        for _, run in ipairs(runs) do
          local any, all = outcome(run, topic, scripted)
          local early = any and support.now < (run.not_before or math.huge)
          if early or not all and support.now >= (run.not_after or math.huge) then
            error(
              ("seed %d, after %d ms: %s %s of %d-%d (%s) is %s: %s"):format(
                seed,
                support.now - start,
                run.rule,
                run.action,
                run.from,
                run.to,
                tostring(run.key),
                early and "early" or "late",
                run.when
              )
            )
          end
        end
      end
      for _, run in ipairs(runs) do
        rules[run.rule] = true
        if run.not_after and run.not_after == run.not_before then exact = exact + 1 end
      end
      support.cleanup()
    end
    assert.is_true(exact > 50)
    for rule in
      (
        "retention_time retention_size active_segment older_segment dirty_ratio "
        .. "compaction_lag delete_horizon latest_value policy_script "
        .. "local_retention_time local_retention_size retention_groups"
      ):gmatch "%S+"
    do
      assert.is_true(rules[rule], rule)
    end
  end)
end)
