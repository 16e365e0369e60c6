-- An output handler for busted, which saves the outcomes as a Lua file at $RELEASED_OUTCOMES.
local busted = require "busted"
local new_handler = require "busted.outputHandlers.base"
local pretty = require "pl.pretty"

local function write_cases(file, status, cases)
  for _, case in ipairs(cases) do
    local message = case.message or ""
    if type(message) ~= "string" then message = pretty.write(message) end
    file:write(("{ name = %q, status = %q, message = %q },\n"):format(case.name, status, message))
  end
end

return function()
  local handler = new_handler()
  busted.subscribe({ "suite", "end" }, function()
    local file = assert(io.open(os.getenv "RELEASED_OUTCOMES", "w"))
    file:write "return {\n"
    write_cases(file, "passed", handler.successes)
    write_cases(file, "skipped", handler.pendings)
    write_cases(file, "failed", handler.failures)
    write_cases(file, "failed", handler.errors)
    file:write "}\n"
    assert(file:close())
    return nil, true
  end)
  return handler
end
