-- Lets a view's function play another reader or writer at a chosen row. The function itself may not
-- use the program's tables.
local view_function = require "sediment.table.rules.view_function"

return function(f, ...)
  local call = view_function.leave()
  local result = f(...)
  view_function.enter(call)
  return result
end
