-- Looks up one key without loading the others. It reads every partition, because a writer can
-- choose the partition and adding partitions does not move records.
local call = require "sediment.admin.call"
local core = require "sediment.core"
local versions = require "sediment.table.versions"

local keys = {}

local must = call.must

---@class sediment.lookup_options
---@field partition? integer
---@field on_progress fun(done: number, total: integer)

--- Calls `visit` for each retained record of the key, partition by partition.
---@param topic sediment.topic
---@param wanted string
---@param options sediment.lookup_options
---@param visit fun(record: table)
function keys.history(topic, wanted, options, visit)
  local count = must(topic:partitions())
  for p = options.partition or 0, options.partition or count - 1 do
    local start, stop = must(topic:earliest(p)), must(topic:latest(p))
    local from, report_at = nil, start
    repeat
      for offset, key, value, timestamp, headers in
        topic:records { partition = p, from = from, to = stop }
      do
        if key == wanted then
          visit {
            partition = p,
            offset = offset,
            timestamp = timestamp,
            key = key,
            value = value,
            headers = headers,
          }
        end
        if offset >= report_at then
          report_at = offset + 10000
          options.on_progress(p + (offset - start) / (stop - start), count)
        end
      end
      -- Compaction may have dropped the key's record in favor of one that was appended meanwhile.
      from = stop
      if call.is_local(topic) then stop = select(4, core.bounds(topic, p)) or stop end
    until stop <= from
  end
end

--- The key's latest record, which may be a tombstone. Between partitions, it decides as tables do.
---@param topic sediment.topic
---@param key string
---@param options sediment.lookup_options
---@return table? record
---@return integer[] partitions those that have the key
function keys.latest(topic, key, options)
  local last, latest = {}, nil
  keys.history(topic, key, options, function(record) last[record.partition] = record end)
  local partitions = call.sorted_keys(last)
  for _, p in ipairs(partitions) do
    local floor = call.is_local(topic) and select(3, must(core.bounds(topic, p))) or -1
    local counts = #partitions == 1 or not versions.is_expired(last[p], 0, floor)
    if counts and (not latest or versions.beats(last[p], latest)) then latest = last[p] end
  end
  return latest, partitions
end

return keys
