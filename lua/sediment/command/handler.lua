-- Calls a script's `key`, `init` and `on_record` for lists of records. A protected call for each
-- record would cost more than reading it, so there is one for the whole list.
local core = require "sediment.core"
local output = require "sediment.command.output"

local caught_signal = core.caught_signal

--- Returns a function that selects a record's state, or nil if the script skips the record.
---@param script table
---@param states table by key; may hold states that a checkpoint has restored
---@param store? sediment.store
---@return fun(record: table): table?
local function selector(script, states, store)
  local key, init = script.key, script.init
  local initialized = init and next(states) and {} or states
  return function(record)
    local name = key(record)
    if name == nil then return nil end
    if initialized[name] then return states[name] end
    if type(name) ~= "string" and type(name) ~= "number" or name ~= name then
      error(("%s: key: a string or a number expected, got %s"):format(
        script.chunk, name ~= name and "nan" or type(name)), 0)
    end
    -- A restored key gets its `init` too, since that is the script's only access to the store.
    local state = {}
    if init then init(state, store, name) end
    state = states[name] or state
    states[name], initialized[name] = state, state
    return state
  end
end

--- Returns handle(list, first, last), which stops early at a signal or a failure. Its results are
--- the index of the first unhandled record and the bytes handled. If the script raised an error,
--- they are followed by the message and the record as it was read.
---@param script table
---@param states table
---@param store? sediment.store
---@param advance fun(topic: string, p: integer, offset: integer) is called with the offset after
--- each run of handled records
---@return fun(list: table[], first: integer, last: integer): integer, integer, string?, table?
return function(script, states, store, advance)
  local on_record, state_of = script.on_record, script.key and selector(script, states, store)
  -- The script may change the record, so its fields are kept here.
  local at, bytes, handled, topic, p, offset, key, value, headers

  local function loop(list, last)
    for i = at, last do
      if caught_signal() then return end
      local record = list[i]
      if record.partition ~= p or record.topic ~= topic then
        if handled then advance(topic, p, handled + 1) end
        topic, p, handled = record.topic, record.partition, nil
      end
      local o, k, v = record.offset, record.key, record.value
      offset, key, value, headers = o, k, v, record.headers
      if state_of then
        local state = state_of(record)
        if state then on_record(record, state) end
      else
        on_record(record, states)
      end
      if output.failure then return end
      at, handled, bytes = i + 1, o, bytes + (k and #k or 0) + (v and #v or 0)
    end
  end

  return function(list, first, last)
    at, bytes, handled = first, 0, nil
    local done, message = script:call(loop, list, last)
    if handled then advance(topic, p, handled + 1) end
    if done then return at, bytes end
    return at, bytes, message,
      { topic = topic, partition = p, offset = offset, key = key, value = value, headers = headers }
  end
end
