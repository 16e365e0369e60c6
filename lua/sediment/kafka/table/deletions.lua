-- Whether a state table may have missed deletions. A cluster keeps no purge floor; but a tombstone stays for delete.retention.ms from when
-- it is first cleaned, which is after it was appended. So who has read up to the end of a log has time until then to read on, by the clocks
-- of brokers: some of it is left for theirs and ours to differ, and for the reading itself.
local core = require "sediment.core"

local deletions = {}

local SHARE = 0.9                         -- of delete.retention.ms
local ASK_MS = 60000                      -- a config that was asked for is believed for so long
local DEFAULT_MS = 24 * 3600 * 1000       -- Kafka's, for who may not ask

local known = setmetatable({}, { __mode = "k" })      -- topic -> { limit =, asked = }

--- By topic, the configs that a table has last fetched.
deletions.configs = setmetatable({}, { __mode = "k" })

-- How long after a reading nothing can have been missed. nil, message, code.
local function limit_of(topic)
  local config, message, code = topic:config()
  if not config then
    if code == "unauthorized" then return SHARE * DEFAULT_MS end
    return nil, message, code
  end
  deletions.configs[topic] = config
  if not tostring(config["cleanup.policy"]):find "compact" then return math.huge end
  return SHARE * config["delete.retention.ms"]
end

--- Whether there may be a deletion that who has read all up to `read_at`, of the monotonic clock, has not seen and will not see. nil,
--- message, code.
function deletions.missed(topic, read_at)
  local now, of = core.monotonic_ms(), known[topic]
  if not of or now - of.asked > ASK_MS then
    local limit, message, code = limit_of(topic)
    if not limit then return nil, message, code end
    of = { limit = limit, asked = now }
    known[topic] = of
  end
  return now - read_at > of.limit
end

--- What a table asks of a log: its start, its end, a purge floor, and false: how far compaction has rewritten it is not known.
--- The first two, or nil, message, code, are given. Where a table that has read at that time must start over, the floor is behind every
--- offset; `read_at` nil: it has just begun to read.
function deletions.bounds(topic, read_at, start, log_end, code)
  if not start then return nil, log_end, code end
  local missed, message, why = false, nil, nil
  if read_at then missed, message, why = deletions.missed(topic, read_at) end
  if missed == nil then return nil, message, why end
  return start, log_end, missed and 2 ^ 53 or -1, false
end

return deletions
