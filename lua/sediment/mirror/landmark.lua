-- One record that a mirror has written to a shared topic of a cluster, with its exact offset. It
-- shows that the topic was deleted even if other sources have filled it again beyond that offset.
local core = require "sediment.core"

local landmark = {}

local BYTES_PER_S, FETCH_BYTES, BATCH_BYTES = 1000, 16384, 1000000

--- The target may replace timestamps and add headers.
---@param key? string
---@param value? string
---@return string
function landmark.digest(key, value)
  return core.digest("", { { key = key, value = value } }):sub(1, 8)
end

--- The text for the progress.
---@param p integer
---@param offset integer
---@param digest string
---@param bytes? integer of its commit, if that is known
---@return string
function landmark.text(p, offset, digest, bytes)
  return ("%d:%.0f:%s:%d"):format(p, offset, digest, math.min(bytes or FETCH_BYTES, BATCH_BYTES))
end

--- Returns that text, if a commit has written to the target's topic.
---@param target sediment.mirror.target
---@param written any the first result of Target:commit
---@param places table<integer, sediment.mirror.partition> as committed
---@param bytes integer of the commit
---@return string?
function landmark.choose(target, written, places, bytes)
  for i = 1, target.is_cluster and target.source_id and #written or 0, 3 do
    local place = written[i] == target.name and places[written[i + 1]]
    if place then return landmark.text(written[i + 1], written[i + 2], place.sent_digest, bytes) end
  end
end

--- How often it may be read, since that downloads its batch and what follows.
---@param text string
---@return number
function landmark.interval_ms(text)
  return 1000 * (tonumber(text:match "%d+$") + FETCH_BYTES) / BYTES_PER_S
end

--- Returns true if the target has it, false if it has lost it, and nil if it has cleaned it away.
---@param target sediment.mirror.target
---@param text string
---@return boolean?
function landmark.is_there(target, text)
  local p, offset, digest = text:match "^(%d+):(%d+):(%x+)"
  local log, found = target.log, nil
  p, offset = tonumber(p), tonumber(offset)
  if p >= log:count() or log:latest(p, offset + 1) <= offset then return false end
  if log:earliest(p) > offset then return nil end
  local range = { partition = p, from = offset, to = offset + 1, isolation = "uncommitted" }
  for _, key, value, _, headers in log.topic:records(range) do
    found = target:is_ours(headers) and landmark.digest(key, value) == digest
  end
  if found == nil and not log:may_compact(p) then return false end
  return found
end

return landmark
