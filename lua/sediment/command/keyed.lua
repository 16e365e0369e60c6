-- Gives each key of a script with a `key` function its own state.

--- Returns a replacement for the script's `on_record` that selects the record's state.
---@param script table
---@param states table by key; may hold states that a checkpoint has restored
---@param store? sediment.store
---@return fun(record: table)
return function(script, states, store)
  local key, init, on_record = script.key, script.init, script.on_record
  local initialized = init and next(states) and {} or states

  local function first_use(name)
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

  return function(record)
    local name = key(record)
    if name ~= nil then on_record(record, initialized[name] or first_use(name)) end
  end
end
