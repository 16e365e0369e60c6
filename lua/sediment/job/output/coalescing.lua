-- `coalesce = true`: keeps only the last of a key's writes in an outbox.
local coalescing = {}

local GROWTH_MAX = 64 -- bytes; the outbox checks larger writes against its limit

-- Whether it is a coalescing put through that table, whose offset the script has not seen.
local function is_plain_write(version, tbl)
  if not version or version.tbl ~= tbl then return false end
  if not version.size or not version.text then return false end
  return not (version.deadline or version.options or version.is_read)
end

--- Gives the key's buffered write a new value, which saves allocating another. Only a whole record
--- can take that back, so `may_edit` ends with the record or at its first savepoint.
---@param outbox sediment.job.outbox
---@param of sediment.job.table
---@param key string
---@param text? string
---@return boolean is_done
function coalescing.edit(outbox, of, key, text)
  local target = of.target
  local version = target.versions[key]
  if not text or not is_plain_write(version, of.real) then return false end
  outbox:check_caller()
  local growth, edits, n = #text - #version.text, outbox.edits, outbox.edit_count
  if growth > GROWTH_MAX or version.size + growth > target.safe_bytes then return false end
  edits[n + 1], edits[n + 2], edits[n + 3], edits[n + 4] = target, key, version, version.text
  version.text, version.size = text, version.size + growth
  if version.count then version.count = nil end
  outbox.edit_count, outbox.bytes = n + 4, outbox.bytes + growth
  target:touch(key)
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
