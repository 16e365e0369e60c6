-- Finishes a task whose work has succeeded after another worker took it. Its records may have been
-- split or joined with others since, so each is removed from wherever it is now.
local layout = require "sediment.queue.state.layout"
local lazy = require "sediment.base.lazy"

local redelivery = lazy.require "sediment.queue.dead_letters.redelivery"
local repairs = lazy.require "sediment.queue.repairs"

local function id_of(record) return ("%d %d"):format(record.partition, record.offset) end

---@param own sediment.queue.lease
---@return true
return function(own)
  local state, finished = own.state, {}
  for _, record in ipairs(layout.decode_task(own.text, state.topic_name)) do
    finished[id_of(record)] = record
  end
  -- A recreated topic has other records at the same offsets.
  local function is_finished(record)
    local found = finished[id_of(record)]
    return found and found.key == record.key and found.value == record.value
  end
  repairs.remove(state, is_finished, false, layout.TASKS)
  local counts = layout.decode_counts(state.table:get(layout.COUNTS))
  if counts.dead_letters > own.dead_letters then redelivery.withdraw(state, is_finished) end
  own.is_finished = true
  return true
end
