-- `coalesce = true`: keeps only the last of a key's writes in an outbox. There are two ways:
--
--  * `put` *edits* the key's buffered write in place. It notes the old text, so that `undo` can
--    restore that if the record fails.
--  * Any other write is added to the outbox, and `apply` later drops the writes that it replaces.
--
-- Only a whole record can take an edit back. So `outbox.may_edit` is set when a record begins, and
-- is cleared when the record ends or takes a savepoint.
--
-- `outbox.writes` has four entries for each write: its target, key, value and version.
local size_limits = require "sediment.job.output.size_limits"

local coalescing = {}

local FRAMING, MOST = size_limits.FRAMING, size_limits.MOST
local type = type

--- What `undo` needs to take back one edit. The next record reuses these tables.
---@class sediment.job.edit
---@field target sediment.job.target
---@field key string
---@field version sediment.job.version
---@field old_text string

local function new_edit(outbox, index)
  local edit = { target = false, key = false, version = false, old_text = false }
  outbox.edits[index] = edit
  return edit
end

--- Buffers the usual put, which has no options. Call it only while `outbox.may_edit` is set.
--- Returns false to leave the write, and any failure, to Outbox:write.
---@param tbl sediment.job.table
---@param key string
---@param text string
---@return boolean is_done
function coalescing.put(tbl, key, text)
  local outbox, target = tbl.outbox, tbl.target
  local size, bytes = #key + #text + FRAMING, outbox.bytes
  if size > target.safe_bytes or outbox.is_muted then return false end
  if outbox.thread then outbox:check_caller() end
  local is_in_transaction = outbox.life.run
  if is_in_transaction then return false end -- Outbox:write rejects a write that bypasses it.
  target.has_other_write = true

  local version = target.versions[key]
  if not version then -- This is the key's first write since the last commit.
    if bytes + size > MOST then return false end
    version = { text = text, tbl = tbl.real, droppable_bytes = size }
    local writes, n = outbox.writes, outbox.length
    writes[n + 1], writes[n + 2], writes[n + 3], writes[n + 4] = target, key, text, version
    outbox.length, outbox.bytes, outbox.has_new_write = n + 4, bytes + size, true
    target.versions[key], target.has_output, target.is_written = version, true, true
    target:touch(key)
    return true
  end

  -- Only a coalescing put through this table can be edited, and only if it had no options.
  local old_text, old_size = version.text, version.droppable_bytes
  if not old_size then return false end -- Only a coalescing write has droppable bytes.
  if not old_text or version.tbl ~= tbl.real then return false end
  if version.deadline or version.options then return false end
  if version.is_read then return false end -- The script may use its offset in a condition.
  local growth = #text - #old_text
  if bytes + growth > MOST then return false end

  local index = outbox.edit_count + 1
  local edit = outbox.edits[index] or new_edit(outbox, index)
  edit.target = target
  edit.key = key
  edit.version = version
  edit.old_text = old_text
  outbox.edit_count, outbox.bytes = index, bytes + growth
  version.text, version.droppable_bytes = text, old_size + growth
  if version.count then version.count = nil end -- That was the sum which `incr` had cached.
  -- The first write has listed the key as touched. List it again if a reader has consumed the list.
  if target.noted > 0 then target:touch(key) end
  return true
end

--- Takes back the edits of the current record. The caller then truncates the outbox, which restores
--- `outbox.bytes`.
---@param outbox sediment.job.outbox
function coalescing.undo(outbox)
  for i = outbox.edit_count, 1, -1 do
    local edit = outbox.edits[i]
    local version = edit.version
    local growth = #version.text - #edit.old_text
    version.droppable_bytes = version.droppable_bytes - growth
    version.text, version.count = edit.old_text, nil
    edit.target:touch(edit.key)
  end
  outbox.edit_count, outbox.may_edit = 0, false
end

--- Unlinks each version that the next write of its key makes unnecessary, and returns them as a
--- set. Both writes must be droppable. An append never is, since it may go to another partition.
---@param outbox sediment.job.outbox
---@return table<sediment.job.version, true>
local function unlink_replaced(outbox)
  local writes, replaced = outbox.writes, {}
  for i = 4, outbox.length, 4 do
    local version = writes[i]
    local previous = type(version) == "table" and version.droppable_bytes and version.previous
    if previous and previous.droppable_bytes then
      replaced[previous] = true
      outbox.bytes = outbox.bytes - previous.droppable_bytes
      version.previous, version.written_at = previous.previous, previous.written_at
    end
  end
  return replaced
end

-- Removes the writes of these versions from the outbox, and closes the gaps.
local function remove_writes(outbox, versions)
  local writes, n = outbox.writes, 0
  for i = 1, outbox.length, 4 do
    local version = writes[i + 3]
    if not versions[version] then
      local target, key, value = writes[i], writes[i + 1], writes[i + 2]
      writes[n + 1], writes[n + 2], writes[n + 3], writes[n + 4] = target, key, value, version
      n = n + 4
    end
  end
  for i = n + 1, outbox.length do writes[i] = false end
  outbox.length = n
end

--- Drops the writes that later ones have replaced. Call it only between two calls of the script,
--- because no write can be taken back afterwards.
---@param outbox sediment.job.outbox
function coalescing.apply(outbox)
  if not outbox.has_replaced then return end
  remove_writes(outbox, unlink_replaced(outbox))
  -- A truncation drops the conditions and callbacks that were added at a greater length of the
  -- outbox. The present ones must survive every truncation, although the outbox has shrunk.
  for _, condition in ipairs(outbox.conditions) do condition.length = 0 end
  for _, callback in ipairs(outbox.callbacks) do callback.length = 0 end
  outbox.callback_writes, outbox.has_replaced = {}, false
end

return coalescing
