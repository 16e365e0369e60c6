-- Reports a result that may be wrong, where an error would stop a program that works.
local warnings = {}

--- Logs one line of each id for a store. It never raises, though logging may fail in a finalizer.
---@param state sediment.table.fields
---@param id string
---@param line string
function warnings.log_once(state, id, line)
  local life, scheduler = state.life --[[@as table]], state.scheduler
  life.warnings = life.warnings or {}
  life.warnings[id] = life.warnings[id] or pcall(scheduler.log, scheduler, line)
end

--- Logs each problem once for a store and topic.
---@param state sediment.table.fields
---@param problem string
function warnings.log(state, problem)
  local line = ("sediment: warning: topic '%s': %s"):format(state.name, problem)
  warnings.log_once(state, line, line)
end

--- The same as a function, for code that does not know the table.
---@param state sediment.table.fields
---@return fun(problem: string)
function warnings.of(state) return function(problem) warnings.log(state, problem) end end

return warnings
