-- Reports a result that may be wrong, where an error would stop a program that works.

--- Returns a function that logs each problem once for a store and topic. It never raises, since
--- logging may fail in a finalizer.
---@param scheduler sediment.scheduler
---@param life table of the store
---@param name string the topic
---@return fun(problem: string)
return function(scheduler, life, name)
  return function(problem)
    local line = ("sediment: warning: topic '%s': %s"):format(name, problem)
    life.warnings = life.warnings or {}
    life.warnings[line] = life.warnings[line] or pcall(scheduler.log, scheduler, line)
  end
end
