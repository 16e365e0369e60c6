-- Reports a result that may be wrong, where an error would stop a program that works.
local warnings = {}

--- Logs each problem once for a store and topic. It never raises, though logging may fail in a
--- finalizer.
---@param state sediment.table.fields
---@param problem string
function warnings.log(state, problem)
  local line = ("sediment: warning: topic '%s': %s"):format(state.name, problem)
  local life, scheduler = state.life --[[@as table]], state.scheduler
  life.warnings = life.warnings or {}
  life.warnings[line] = life.warnings[line] or pcall(scheduler.log, scheduler, line)
end

--- The same as a function, for code that does not know the table.
---@param state sediment.table.fields
---@return fun(problem: string)
function warnings.of(state) return function(problem) warnings.log(state, problem) end end

return warnings
