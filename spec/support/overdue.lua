-- Lets one task of a queue exceed its time limit, on an event loop of its own.
local new_loop = require "lifecycle.loop"

--- `open(scheduler)` returns a store and its queue, which must have a task to offer. Returns that
--- task, and the code with which its late tx:ack has failed.
return function(open)
  local scheduler, turn = new_loop()
  local store, queue = open(scheduler)
  local overdue, code
  local function hang(task)
    assert(queue:pause())
    local record = task.records[1]
    local which = { partition = record.partition, offset = record.offset, state = "leased" }
    repeat scheduler.wait(-1, 1) until not assert(queue:tasks(which))[1]
    code = select(3, store:transaction(function(tx) tx:ack(task) end))
    overdue = task
  end
  assert(queue:work(hang, { time_limit_ms = 1 }))
  repeat assert(turn()) until overdue
  assert(queue:close())
  for _ = 1, 3 do turn() end
  assert(store:close())
  return overdue, code
end
