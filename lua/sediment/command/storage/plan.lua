-- sediment plan
local arguments = require "sediment.command.options.arguments"
local capacity = require "sediment.admin.disk.capacity"
local core = require "sediment.core"
local estimate = require "sediment.command.storage.estimate"
local json = require "sediment.command.terminal.json"
local meter = require "sediment.command.terminal.meter"
local stores = require "sediment.command.store.stores"
local text = require "sediment.command.terminal.text"
local units = require "sediment.admin.units"

local plan = { summary = "Compute worst-case disk use." }

plan.description = [[
For each topic, shows (retention.bytes + segment.bytes) x partitions, plus indexes and compaction
headroom, beside the actual use. Lists the topics without a size cap, and the groups whose lag is
close to retention. For a tiered topic, local.retention.bytes is the cap, and the remote use is
shown separately. For a local store, it then estimates the space for all topics, table files, queues
and the journal, at the present keys and write rates. With --retention-bytes it is a calculator and
needs no store.]]

local CALCULATOR = { "retention_bytes", "segment_bytes", "partitions", "replication", "compact" }

local positive = arguments.between(1, 1000000, "a number from 1 to 1,000,000")

---@param command table
function plan.define(command)
  arguments.any_store(command)
  command:option("--retention-bytes", "The size limit per partition, such as 10GB."):argname "SIZE"
  command:option("--segment-bytes", "The segment size. Default: derived."):argname "SIZE"
  command
    :option("--partitions", "The number of partitions. Default: 1.")
    :argname("N")
    :convert(positive)
  command
    :option("--replication", "The number of replicas. Default: 1.")
    :argname("N")
    :convert(positive)
  command:flag("--compact", "Assume cleanup.policy=compact,delete.")
  arguments.json(command)
  arguments.quiet(command)
end

---@param given table
local function calculate(given)
  if given.store then return nil, "the calculator takes no --store", "usage" end
  if not given.retention_bytes then
    return nil, "the calculator requires --retention-bytes", "usage"
  end
  local valid, config = pcall(core.configs, {
    retention_bytes = given.retention_bytes,
    segment_bytes = given.segment_bytes,
    cleanup_policy = given.compact and "compact,delete" or "delete",
    index_interval_bytes = 4096,
  })
  if not valid then return nil, config, "usage" end
  config["segment.bytes"] = core.segment_bytes(config)
  local partitions, replicas = given.partitions or 1, given.replication or 1
  local bound = capacity.bound(config, partitions * replicas)
  if not bound then
    return nil, "--retention-bytes is unlimited, so there is no worst case", "usage"
  end
  local formula = ("(%s + %s) x %s x %s"):format(
    units.size(config["retention.bytes"]),
    units.size(config["segment.bytes"]),
    text.count(partitions, "partition"),
    text.count(replicas, "replica")
  )
  local rows = {}
  for i, name in ipairs { "log", "indexes", "compaction", "total" } do
    rows[i] = { name, units.size(bound[name]), i == 1 and formula or "" }
  end
  if given.json then
    json.print(bound)
  else
    text.print_rows(rows, { false, true })
  end
  return 0
end

---@param result table
local function show_remote(result)
  local rows = { { "topic", "remote", "pending upload", "remote worst case" } }
  for _, t in ipairs(result.topics) do
    local r = t.remote
    rows[#rows + 1] = r
      and { t.topic, units.size(r.size), units.size(r.pending_size), units.size(r.worst_case) }
  end
  if not rows[2] then return end
  print()
  text.print_rows(rows, { false, true, true, true })
  print "The local worst case of a tiered topic holds only while its uploads keep up."
end

---@param result table
local function show(result)
  local function size(bytes) return bytes and units.size(bytes) or "-" end
  local rows = { { "topic", "partitions", "actual", "log", "indexes", "compaction", "worst case" } }
  for i, t in ipairs(result.topics) do
    local b = t.worst_case or {}
    rows[i + 1] = {
      t.topic,
      text.grouped(t.partitions),
      size(t.actual),
      size(b.log),
      size(b.indexes),
      size(b.compaction),
      units.size(b.total),
    }
  end
  text.print_rows(rows, { false, true, true, true, true, true, true })
  if result.worst_case > 0 then
    print("Topics with a size cap need up to " .. size(result.worst_case) .. ".")
    print "Add what is appended during two retention checks (10 minutes by default)."
  end
  if result.free then
    print(("The store uses %s; %s is free."):format(size(result.actual), size(result.free)))
  end
  if result.fits == false then
    print(
      ("Warning: they can grow by %s, which exceeds the free space."):format(size(result.growth))
    )
  end
  for _, t in ipairs(result.topics) do
    if t.uncapped then print(("No size cap: %s (%s)"):format(t.topic, t.uncapped)) end
  end
  for _, risk in ipairs(plan.risks(result.groups_at_risk)) do
    print(risk)
  end
  show_remote(result)
  if result.estimate then estimate.show(result) end
end

---@param at sediment.group_position
---@return string
local function describe_risk(at)
  local place = ("group '%s' on %s-%d"):format(text.escaped(at.group), at.topic, at.partition)
  if at.lost > 0 then
    return place .. " has already lost " .. text.count(at.lost, "unread offset")
  end
  return ("%s has a lag of %s, %.0f%% of retention"):format(
    place,
    text.grouped(at.lag),
    at.retention_used * 100
  )
end

--- A line for each group and topic, about its worst partition. The worst line is first.
---@param positions sediment.group_position[]
---@return string[]
function plan.risks(positions)
  local worst, index, lines = {}, {}, {}
  for _, at in ipairs(positions) do
    local id = at.topic .. " " .. at.group
    local risk = index[id] or { id = id, at = at, others = -1 }
    if not index[id] then worst[#worst + 1], index[id] = risk, risk end
    if at.retention_used > risk.at.retention_used then risk.at = at end
    risk.others = risk.others + 1
  end
  table.sort(worst, function(a, b)
    if a.at.retention_used == b.at.retention_used then return a.id < b.id end
    return a.at.retention_used > b.at.retention_used
  end)
  for i, risk in ipairs(worst) do
    local more = risk.others > 0 and " (and " .. text.count(risk.others, "more partition") .. ")"
    lines[i] = "Lag near retention: " .. describe_risk(risk.at) .. (more or "")
  end
  return lines
end

---@param given table
function plan.execute(given)
  for _, name in ipairs(CALCULATOR) do
    if given[name] then return calculate(given) end
  end
  return stores.with(given, { readonly = true }, function(store)
    local result = meter.run(given, function() return capacity.plan(store) end)
    if given.json then
      json.print(result)
    else
      show(result)
    end
    return 0
  end)
end

return plan
