-- sediment completion
local completion = { summary = "Print a completion script for bash, zsh or fish." }

-- argparse's script works only when zsh autoloads it. With this ending it can also be sourced.
local ZSH_END = [[
if [ "$funcstack[1]" = _sediment ]; then _sediment; else compdef _sediment sediment; fi
]]

---@param command table
function completion.define(command)
  command:argument("shell", "The shell."):choices { "bash", "zsh", "fish" }
end

---@param given table
---@param parser table
function completion.execute(given, parser)
  local script = parser["get_" .. given.shell .. "_complete"](parser)
  if given.shell == "zsh" then script = script:gsub("_sediment%s*$", ZSH_END) end
  io.stdout:write(script)
  return 0
end

return completion
