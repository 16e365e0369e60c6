-- What a table's on_change writes in an exactly-once job. A table reports each change once, so
-- those writes must outlive the failed record or aborted transaction that has updated the table.
local callback_writes = {}

--- The part of the outbox that one call has written.
---@class sediment.job.callback_write
---@field from integer the outbox's length before it
---@field length integer and after it
---@field bytes integer
---@field observed table<sediment.job.version, sediment.job.target> uncommitted writes that it read

---@param outbox sediment.job.outbox
---@param on_change function
---@param ... any
function callback_writes.call(outbox, on_change, ...)
  local list, from, bytes = outbox.callback_writes, outbox.length, outbox.bytes
  local outer = outbox.observed
  local observed = outer or {}
  outbox.observed = observed
  local ok, failure = pcall(on_change, ...)
  outbox.observed = outer
  if not ok then error(failure, 0) end
  local has_committed = list ~= outbox.callback_writes
  if has_committed then list, from, bytes = outbox.callback_writes, 0, 0 end
  if outbox.length == from then return end
  for version in pairs(observed) do
    if version.is_dropped then observed[version] = nil end -- Its own transaction has aborted.
  end
  while list[1] and list[#list].from >= from do list[#list] = nil end -- Those nested in this one.
  list[#list + 1] =
    { from = from, length = outbox.length, bytes = outbox.bytes - bytes, observed = observed }
end

local function first_after(list, length)
  local first = #list + 1
  while first > 1 and list[first - 1].length > length do first = first - 1 end
  return first
end

-- Of the items after `length`, keeps those whose writes have moved.
local function renumber(list, length, moved)
  local to = first_after(list, length)
  for i = to, #list do
    local item = list[i]
    list[i], item.length = nil, moved[item.length]
    if item.length then list[to], to = item, to + 1 end
  end
end

--- Drops the other writes after `length`, with their conditions and callbacks, and closes the gaps.
---@param outbox sediment.job.outbox
---@param length integer
---@param bytes integer
function callback_writes.keep(outbox, length, bytes)
  local list, writes, moved, to = outbox.callback_writes, outbox.writes, {}, length
  for r = first_after(list, length), #list do
    local call, from = list[r], to
    for i = call.from + 1, call.length do
      to = to + 1
      writes[to], moved[i] = writes[i], to
    end
    call.from, call.length, bytes = from, to, bytes + call.bytes
  end
  for i = to + 1, outbox.length do writes[i] = false end
  renumber(outbox.callbacks, length, moved)
  renumber(outbox.conditions, length, moved)
  outbox.length, outbox.bytes = to, bytes
end

--- The name of a table in which a call after `length` has read a write that was dropped since.
---@param outbox sediment.job.outbox
---@param length integer
---@return string?
function callback_writes.entangled(outbox, length)
  local list = outbox.callback_writes
  for r = first_after(list, length), #list do
    for version, target in pairs(list[r].observed) do
      if version.is_dropped then return target.name end
    end
  end
end

return callback_writes
