-- On a cluster, an open transaction hides the later records of its partition, committed ones too.
-- A command that reports a topic's present state must say so.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local text = require "sediment.command.terminal.text"

local open_transactions = {}

local PATIENCE_MS, PAUSE_MS = 5000, 20 -- A busy topic always has one, but each ends soon.
local HIDDEN = "an open transaction hides the records of %s-%d from offset %.0f on; " ..
  "run the command again once it has ended"

-- Returns the first partition whose present records stay hidden, and their first offset. A failure
-- is left to the read that follows.
local function find_hidden(kafka, topic, until_ms)
  local count = topic:partitions()
  local log_ends = count and kafka.ends(topic, count, true)
  if not log_ends then return nil end
  local hidden, offset
  repeat
    local stable_ends = kafka.ends(topic, count, false)
    if not stable_ends then break end
    hidden = nil
    for i = count, 1, -1 do
      if stable_ends[i] < log_ends[i] then hidden, offset = i - 1, stable_ends[i] end
    end
    if not hidden then return nil end
    kafka.idle(kafka.store_of(topic), PAUSE_MS)
  until kafka.monotonic_ms() >= until_ms
  return hidden, offset
end

--- Waits briefly for the transactions that are open now, and describes one that stays open.
---@param topic? sediment.topic
---@return string?
local function await(topic)
  if not topic or check.is_local(topic) then return nil end
  local kafka = require "sediment.kafka.core"
  local store, until_ms = kafka.store_of(topic), kafka.monotonic_ms() + PATIENCE_MS
  local partition, offset = require("sediment.kafka.objects").in_time(
    store, PATIENCE_MS - kafka.timeout_ms(store), find_hidden, kafka, topic, until_ms)
  return partition and HIDDEN:format(kafka.name(topic), partition, offset)
end

--- Call it before reading.
---@param command string
---@param topic? sediment.topic
function open_transactions.warn(command, topic)
  local problem = await(topic)
  if problem then text.complain(command, "warning: " .. problem) end
end

--- The same for a command that would write on the basis of stale rows.
---@param topic? sediment.topic
function open_transactions.refuse(topic)
  local problem = await(topic)
  if problem then errors.fail("busy", "%s", problem) end
end

return open_transactions
