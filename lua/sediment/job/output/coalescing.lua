-- `coalesce = true`: keeps only the last of a key's writes in an outbox.
local size_limits = require "sediment.job.output.size_limits"

local coalescing = {}

local FRAMING, MOST = size_limits.FRAMING, size_limits.MOST

--- The usual put, while `may_edit` is set. It adds the key's first write, or gives the buffered one
--- a new value. Only a whole record can take an edit back, so `may_edit` ends with the record or at
--- its first savepoint. Returns false to leave the write, and any failure, to Outbox:write.
---@param of sediment.job.table
---@param key string
---@param text string
---@return boolean is_done
function coalescing.put(of, key, text)
  local outbox, target, size = of.outbox, of.target, #key + #text + FRAMING
  local bytes = outbox.bytes
  if size > target.safe_bytes or outbox.is_muted then return false end
  if outbox.thread then outbox:check_caller() end
  if outbox.life.run then return false end -- The general path rejects a bypassed transaction.
  target.has_other_write = true
  local version = target.versions[key]
  if not version then
    if bytes + size > MOST then return false end
    local writes, n = outbox.writes, outbox.length
    version = { text = text, tbl = of.real, size = size }
    writes[n + 1], writes[n + 2], writes[n + 3], writes[n + 4] = target, key, text, version
    target.versions[key], target.has_output, target.is_written = version, true, true
    outbox.length, outbox.bytes, outbox.has_new_write = n + 4, bytes + size, true
    target:touch(key)
    return true
  end
  -- Only a coalescing put through this table can be edited, until the script has seen its offset.
  local old = version.tbl == of.real and version.size and version.text
  if not old or version.deadline or version.options or version.is_read then return false end
  local growth, edits, n = #text - #old, outbox.edits, outbox.edit_count
  if bytes + growth > MOST then return false end
  edits[n + 1], edits[n + 2], edits[n + 3], edits[n + 4] = target, key, version, old
  version.text, version.size = text, version.size + growth
  if version.count then version.count = nil end
  outbox.edit_count, outbox.bytes = n + 4, bytes + growth
  if target.noted > 0 then target:touch(key) end -- Otherwise its entry in that list is unread.
  return true
end

--- Takes back the edits of the current record. Truncating the outbox restores its size.
---@param outbox sediment.job.outbox
function coalescing.undo(outbox)
  local edits = outbox.edits
  for i = outbox.edit_count, 4, -4 do
    local version, text = edits[i - 1], edits[i]
    version.size, version.text, version.count = version.size + #text - #version.text, text, nil
    edits[i - 3]:touch(edits[i - 2])
  end
  outbox.edit_count, outbox.may_edit = 0, false
end

--- Whether a write makes the previous one of its key unnecessary. An append does not, since it may
--- go to another partition.
---@param version sediment.job.version
---@return boolean
local function replaces(version)
  return version.size ~= nil and version.previous ~= nil and version.previous.size ~= nil
end

--- Drops the writes that later ones have replaced. Call it only between two calls of the script,
--- because no write can be taken back afterwards.
---@param outbox sediment.job.outbox
function coalescing.apply(outbox)
  if not outbox.has_replaced then return end
  local writes, to = outbox.writes, 0
  for i = 4, outbox.length, 4 do
    local version = writes[i]
    if type(version) == "table" and replaces(version) then
      local replaced = version.previous
      outbox.bytes, replaced.size = outbox.bytes - replaced.size, 0
      version.previous, version.written_at = replaced.previous, replaced.written_at
    end
  end
  for i = 4, outbox.length, 4 do
    if type(writes[i]) ~= "table" or writes[i].size ~= 0 then
      to = to + 4
      writes[to - 3], writes[to - 2], writes[to - 1], writes[to] =
        writes[i - 3], writes[i - 2], writes[i - 1], writes[i]
    end
  end
  for i = to + 1, outbox.length do writes[i] = false end
  for _, list in ipairs { outbox.conditions, outbox.callbacks } do
    for _, item in ipairs(list) do item.length = 0 end
  end
  outbox.length, outbox.callback_writes, outbox.has_replaced = to, {}, false
end

return coalescing
