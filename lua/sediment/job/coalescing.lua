-- `coalesce = true`: drops the writes of an outbox that later ones have replaced. Call it only
-- between two calls of the script, because no write can be taken back afterwards.
local coalescing = {}

--- Whether a write makes the previous one of its key unnecessary. An append does not, since it may
--- go to another partition.
---@param version sediment.job.version
---@return boolean
function coalescing.replaces(version)
  return version.size ~= nil and version.previous ~= nil and version.previous.size ~= nil
end

---@param outbox sediment.job.outbox
function coalescing.apply(outbox)
  if not outbox.has_replaced then return end
  local writes, to = outbox.writes, 0
  for i = 4, outbox.length, 4 do
    local version = writes[i]
    if type(version) == "table" and coalescing.replaces(version) then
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
  outbox.length, outbox.reactions, outbox.has_replaced = to, {}, false
end

return coalescing
