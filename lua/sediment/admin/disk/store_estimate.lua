-- The disk space of a whole local store: its logs, table files, queues, journal and checkpoints.
local core = require "sediment.core"
local delay_estimate = require "sediment.admin.disk.delay_estimate"
local files = require "sediment.admin.topics.files"
local layout = require "sediment.queue.state.layout"
local log_estimate = require "sediment.admin.disk.log_estimate"
local pending_estimate = require "sediment.admin.disk.pending_estimate"
local queues = require "sediment.admin.monitoring.queues"
local ttl_growth = require "sediment.admin.disk.ttl_growth"
local write_rate = require "sediment.admin.disk.write_rate"

local KIB, MIB, BLOCK = 1024, 1024 * 1024, log_estimate.BLOCK

-- Commits wait for a checkpoint at 64 MiB. The last one adds its own size and some padding.
local JOURNAL_MAX = (64 + 16 + 1) * MIB + 256 * KIB
local RESERVE_PER_PARTITION, RESERVE_PARTITIONS = 128 * KIB, 64
-- A shared file grows to 1.5 times its live data before a rewrite copies that to a second one.
local TABLE_FACTOR, TABLE_SPARE, TABLE_PER_KEY = 2.5, 7 * MIB, 80
local SMALLEST_RECORD, SMALL_FILE = 16, 128 * KIB

---@class sediment.disk_part in bytes
---@field actual number
---@field estimate number

---@class sediment.store_estimate
---@field store sediment.store
---@field plan table
---@field table_files table<string, { shared?: number, others: number, count: integer }> by id
---@field queues table<string, { topic: string, group: string }> by the name of the state's topic
---@field partitions integer
local Estimate = {}
Estimate.__index = Estimate

local function add(part, actual, estimate)
  part.actual, part.estimate = part.actual + actual, part.estimate + math.ceil(estimate)
end

local function add_root_file(self, name, size)
  local id, suffix = name:match("^sediment%.table%-(" .. ("."):rep(22) .. ")(.*)")
  if id then
    local found = self.table_files[id] or { others = 0, count = 0 }
    self.table_files[id], found.count = found, found.count + 1
    if suffix == ".shared" then found.shared = size else found.others = found.others + size end
  elseif name:find "^sediment%.journal" then
    self.plan.journal.actual = self.plan.journal.actual + size
  else
    -- A job's checkpoint can have a proposal and a temporary file beside it.
    local copies = name:find "^sediment%.run%-%x+$" and 3 or 1
    add(self.plan.other, size, copies * (size + BLOCK))
  end
end

--- Measures the files, and sets `actual` of the plan.
---@param store sediment.store
---@param plan table
---@return sediment.store_estimate
---@return table<string, integer> sizes of the topics' directories
function Estimate.begin(store, plan)
  local self = setmetatable({ store = store, plan = plan, table_files = {}, queues = {} }, Estimate)
  local sizes = {}
  self.partitions, plan.actual, plan.estimate = 0, 0, 0
  plan.tables, plan.other = { actual = 0, estimate = 0 }, { actual = 0, estimate = 4 * BLOCK }
  plan.journal = { actual = 0, estimate = JOURNAL_MAX }
  for _, name in ipairs(files.paths(store, "")) do
    local size, is_directory, unallocated = core.file_size(store, name)
    if size and not is_directory then
      plan.actual = plan.actual + size - unallocated
      add_root_file(self, name, size - unallocated)
    end
  end
  for _, directory in ipairs(files.directories(store)) do
    local size = files.size(store, directory.name)
    plan.actual = plan.actual + size
    if directory.partition then
      sizes[directory.topic] = (sizes[directory.topic] or 0) + size
    else
      add(plan.other, size, size + 8 * BLOCK)
    end
  end
  for _, queue in ipairs(queues.list(store)) do
    self.queues[layout.topic_name(queue.topic, queue.group, "state")] = queue
  end
  return self, sizes
end

local function totals(partitions)
  local size, offsets = 0, 0
  for _, stats in pairs(partitions) do
    size, offsets = size + stats.size, offsets + stats.log_end_offset - write_rate.start_of(stats)
  end
  return size, offsets
end

-- Maintenance and queues create their shared file again if it is missing, as in a backup.
local function table_part(self, topic, partitions, needs_shared, log, extra)
  local scale, ttl_bytes = log.scale or 1, log.ttl_bytes or 0
  local id = core.to_base64url(core.topic_id(topic))
  local found = self.table_files[id]
  if not found and not needs_shared then return nil end
  found, self.table_files[id] = found or { others = 0, count = 0 }, nil
  local size, offsets = totals(partitions)
  local by_log = size + TABLE_PER_KEY * math.min(offsets, size / SMALLEST_RECORD)
  -- A small file is mostly overhead, which does not grow with the log.
  local function grown(bytes)
    return bytes + (scale - 1) * (bytes < SMALL_FILE and math.min(bytes, by_log) or bytes)
      + (bytes > 0 and ttl_bytes or 0)
  end
  local live = found.shared or needs_shared and by_log
  -- A snapshot is replaced by a complete new file.
  local estimate = 2 * (grown(found.others) + found.count * BLOCK)
    + (live and TABLE_FACTOR * (grown(live) + extra) + TABLE_SPARE or 0)
  return { actual = (found.shared or 0) + found.others, estimate = math.ceil(estimate) }
end

-- A table drops the keys that retention deletes, so they add at most `room` bytes of the log.
local function capped_keys(topic, partitions, room)
  local keys = { log = 0, table = 0 }
  for p = 0, #partitions do
    local growth = ttl_growth.of(topic, p, partitions[p], 0)
    ttl_growth.add(keys, growth or { log = 0, table = 0, is_unknown = true })
  end
  return keys.table * math.min(1, room / math.max(keys.log, 1)), ttl_growth.kind(keys)
end

local function capped(row, topic, config, partitions)
  local bytes, count = row.worst_case.total, #partitions + 1
  for p = 0, #partitions do
    bytes = bytes + log_estimate.slack(config, row.worst_case.log / count, partitions[p].segments)
  end
  local size = totals(partitions)
  -- A compacted topic's keys need not grow with its log.
  local fills = size > 0 and not config["cleanup.policy"]:find "compact"
  local scale = fills and math.max(1, row.worst_case.log / size) or 1
  local log = { bytes = math.ceil(bytes), basis = "size", scale = scale }
  if not fills and config["key.expiry"] then
    log.ttl_bytes, log.ttl_growth = capped_keys(topic, partitions, row.worst_case.log)
  end
  return log
end

--- Adds the estimates to a topic's row of the plan.
---@param row table
---@param topic sediment.topic
---@param config table<string, any>
---@param partitions table<integer, table> of topic:stats
function Estimate:add_topic(row, topic, config, partitions)
  local plan, queue, actual = self.plan, self.queues[row.topic], row.actual or 0
  local delayed = queue and delay_estimate.of(self.store, queue)
  local extra = delayed and pending_estimate(self.store, queue) + delayed.bytes or 0
  local is_uploading = row.remote ~= nil and not config["remote.log.copy.disable"]
    and not (plan.tier and plan.tier.role == "copy")
  local log = row.worst_case and capped(row, topic, config, partitions)
    or log_estimate.of(topic, config, partitions, { is_uploading = is_uploading, extra = extra })
  local least = actual
  for p = 0, #partitions do
    least = least + log_estimate.slack(config, 0, partitions[p].segments)
  end
  row.estimate = log.bytes and math.max(log.bytes, math.ceil(least))
  row.basis, row.no_estimate, row.growth_per_day = log.basis, log.why, log.per_day
  row.queue, row.ttl_growth, row.delay_growth = queue, log.ttl_growth, delayed and delayed.kind
  row.tombstone_growth = log.tombstone_growth
  local needs_shared = queue or config["key.expiry"] and not row.remote
  row.table = table_part(self, topic, partitions, needs_shared, log, extra)
  if row.table then add(plan.tables, row.table.actual, row.table.estimate) end
  plan.estimate = plan.estimate + (row.estimate or math.ceil(least))
  self.partitions = self.partitions + #partitions + 1
end

--- Sets the plan's totals.
function Estimate:finish()
  local plan = self.plan
  for _, left in pairs(self.table_files) do -- Their topics were deleted.
    local size = (left.shared or 0) + left.others
    add(plan.other, size, size + left.count * BLOCK)
  end
  add(plan.other, 0, RESERVE_PER_PARTITION * math.min(self.partitions, RESERVE_PARTITIONS))
  plan.journal.estimate = math.max(plan.journal.estimate, plan.journal.actual)
  plan.estimate = plan.estimate + plan.tables.estimate + plan.journal.estimate + plan.other.estimate
  plan.estimate_fits = plan.estimate - plan.actual <= plan.free
end

return Estimate
