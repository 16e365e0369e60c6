-- queue:tasks. It only reads, so a read-only store has it too.
local Search = require "sediment.queue.tasks.search"
local dead_letters = require "sediment.queue.dead_letters"
local layout = require "sediment.queue.state.layout"

local listing = {}

local LEASE_ENDED = "the lease has expired; its worker has crashed or was too slow"

---@class sediment.listed_task: sediment.record
---@field state sediment.task_state
---@field attempt? integer how many it has begun; a dead letter has none
---@field due? integer when it is offered, or when its lease ends
---@field error? string

local function error_of(state, key, kind)
  if kind == layout.LEASED or kind == layout.LEASED_AGAIN then return LEASE_ENDED end
  return state:error_of(key)
end

---@param state sediment.queue.state
---@param which sediment.task_selector
---@return sediment.listed_task[]
function listing.find(state, which)
  local search, list, seen = Search.new(state, which), {}, {}
  -- A record that a worker moves meanwhile can be found twice.
  local function add(record, name, attempt, due, message)
    local id = layout.record_id(record)
    if not seen[id] then
      record.state, record.attempt, record.due, record.error = name, attempt, due, message
      list[#list + 1], seen[id] = record, true
    end
    return #list >= which.limit
  end
  local function add_entry(record, name, key)
    local attempts, kind = layout.attempts_of(key)
    local message = name == "waiting" and error_of(state, key, kind) or nil
    local due = assert(layout.due_of(key:sub(1, 1), key))
    if name == "ready" then due = math.min(due, layout.ready_ms(record, search.now)) end
    return add(record, name, attempts, due, message)
  end
  local function add_letter(record, letter)
    record.timestamp = letter.timestamp
    return add(record, "dead", nil, nil, dead_letters.reason(letter))
  end
  if search:in_state(add_entry) or search:in_dead_letters(add_letter) then return list end
  search:in_backlog(function(record, name)
    return add(record, name, 0, layout.ready_ms(record, search.now))
  end)
  return list
end

return listing
