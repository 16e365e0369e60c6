-- Describes the partitions that a checkpointed run reads, and decides whether a saved position in
-- one is still valid. Failures are raised as error objects.
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local must = errors.must

local inputs = {}

---@class sediment.checkpoint.input
---@field name string such as "prices-0"
---@field topic string
---@field partition integer
---@field id? string the topic id, where it is known
---@field start integer
---@field log_end integer
---@field floor integer no tombstone after this offset is known to have been removed
---@field compacted boolean
---@field records fun(from: integer, to: integer): function
---@field is_overdue? fun(age_ms: number): boolean stands in for the purge floor on a cluster

---@class sediment.checkpoint.position
---@field offset integer the next offset to read
---@field floor integer the purge floor that the state already accounts for
---@field first? integer the log start when the state was empty; 0 by default
---@field id? string
---@field witness? { offset: integer, digest: string } a record that identifies the log

---@param log any a topic or a standalone partition
---@param p integer
local function records_of(log, p)
  return function(from, to)
    return log:records { partition = p, from = from, to = to, isolation = "uncommitted" }
  end
end

inputs.records_of = records_of

---@param input table
---@param topic sediment.topic
local function describe_on_cluster(input, topic)
  local p = input.partition
  input.start, input.log_end, input.floor = must(topic:earliest(p)), must(topic:latest(p)), -1
  function input.is_overdue(age_ms)
    local deletions = require "sediment.kafka.table.deletions"
    return age_ms < 0 or must(deletions.missed(topic, core.monotonic_ms() - age_ms))
  end
end

---@param store sediment.store
---@param names string[]
---@param is_cluster boolean
---@return sediment.checkpoint.input[]
function inputs.of_store(store, names, is_cluster)
  local list = {}
  for _, name in ipairs(names) do
    local topic = must(store:topic(name))
    local config, message, code = topic:config()
    if code ~= "unauthorized" then must(config, message, code) end
    local compacted = not config or tostring(config["cleanup.policy"]):find "compact" ~= nil
    for p = 0, must(topic:partitions()) - 1 do
      local input = {
        name = name .. "-" .. p, topic = name, partition = p, compacted = compacted,
        records = records_of(topic, p),
      }
      if is_cluster then
        describe_on_cluster(input, topic)
      else
        input.id = core.topic_id(topic)
        input.start, input.log_end, input.floor = core.bounds(topic, p)
        must(input.start, input.log_end, input.floor)
      end
      list[#list + 1] = input
    end
  end
  return list
end

---@param path string
---@return string?
local function read_file(path)
  local file = io.open(path, "rb")
  if not file then return nil end
  local bytes = file:read "*a"
  file:close()
  return bytes
end

--- A broker keeps no purge floor, so any offset that its cleaner has passed counts as purged.
---@param dir string
---@param source { handle: any, topic: string, partition: integer }
---@return sediment.checkpoint.input[]
function inputs.of_directory(dir, source)
  local stats = must(source.handle:stats()).partitions[0]
  local line = ("\n%s %d (%%d+)"):format(source.topic:gsub("%p", "%%%0"), source.partition)
  local cleaned = (read_file(dir .. "/../cleaner-offset-checkpoint") or ""):match(line)
  local floor = stats.purge_floor
  if cleaned and not read_file(dir .. "/sediment.state") then floor = tonumber(cleaned) - 1 end
  return { {
    name = source.topic .. "-" .. source.partition, topic = source.topic,
    partition = source.partition,
    id = (read_file(dir .. "/partition.metadata") or ""):match "topic_id: (%S+)",
    start = stats.log_start_offset, log_end = stats.log_end_offset, floor = floor,
    compacted = cleaned ~= nil, records = records_of(source.handle, 0),
  } }
end

---@param record table
---@return { offset: integer, digest: string }
function inputs.witness(record)
  return { offset = record.offset, digest = core.digest("", { record }, true) }
end

---@param positions table<string, table<integer, sediment.checkpoint.position>>
---@param of { topic: string, partition: integer }
---@return sediment.checkpoint.position?
function inputs.position(positions, of) return (positions[of.topic] or {})[of.partition] end

--- The lowest purge floor at which a tombstone may have been missed.
---@param position sediment.checkpoint.position
---@return integer
function inputs.checked(position) return math.max(position.offset, position.floor + 1) end

--- With `to`, the witness was the last record before that offset.
---@param input { start: integer, log_end: integer, compacted: boolean, records: function }
---@param witness? { offset: integer, digest: string, to?: integer }
---@return boolean
function inputs.is_same_log(input, witness)
  if not witness or witness.offset < input.start then return true end
  if witness.offset >= input.log_end then return false end
  local same, to = input.compacted, math.min(witness.to or witness.offset + 1, input.log_end)
  for _, key, value, timestamp, headers in input.records(witness.offset, to) do
    local record = { key = key, value = value, timestamp = timestamp, headers = headers }
    same = inputs.witness(record).digest == witness.digest
  end
  return same
end

---@param input sediment.checkpoint.input
---@param from integer
---@return boolean
local function has_gaps(input, from)
  for offset in input.records(from, input.log_end) do
    if offset ~= from then break end
    from = from + 1
  end
  return from < input.log_end
end

--- Returns why the log lacks a record from `first` on, or nil if it has them all.
---@param input sediment.checkpoint.input
---@param first integer
---@param compaction_counts boolean
---@return string?
function inputs.loss(input, first, compaction_counts)
  if input.start > first then
    return ("offsets %.0f to %.0f of %s were deleted"):format(first, input.start - 1, input.name)
  end
  if compaction_counts and has_gaps(input, math.max(first, input.start)) then
    return input.name .. " was compacted, and the script has rebuild = false"
  end
end

--- Returns why a position belongs to another log, or nil if it is in this one.
---@param input sediment.checkpoint.input
---@param position sediment.checkpoint.position
---@return string?
function inputs.replaced(input, position)
  if position.id and position.id ~= input.id then
    return ("topic '%s' was deleted and recreated"):format(input.topic)
  end
  if position.offset > input.log_end or not inputs.is_same_log(input, position.witness) then
    return input.name .. " was truncated or recreated"
  end
end

--- Returns why tombstones from a position on may be gone, or nil if none is.
---@param input sediment.checkpoint.input
---@param position sediment.checkpoint.position
---@param age_ms number the time since the run was last at the end of the log
---@return string?
function inputs.missed(input, position, age_ms)
  local offset = position.offset
  local missed = input.floor >= inputs.checked(position) or input.compacted and
    (offset < input.start or input.is_overdue and input.is_overdue(age_ms) and
      has_gaps(input, offset))
  if not missed then return nil end
  return ("resync: %s may have lost unread deletions from offset %.0f on"):format(
    input.name, offset)
end

--- Returns why a run cannot resume at a position, or nil if it can.
---@param input sediment.checkpoint.input
---@param position sediment.checkpoint.position
---@param age_ms number
---@return string?
function inputs.obstacle(input, position, age_ms)
  return inputs.replaced(input, position) or inputs.missed(input, position, age_ms)
end

return inputs
