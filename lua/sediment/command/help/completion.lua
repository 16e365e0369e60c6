-- sediment completion
local completion = { summary = "Print a completion script for bash, zsh or fish." }

---@param command table
function completion.define(command)
  command:argument("shell", "The shell."):choices { "bash", "zsh", "fish" }
end

---@param given table
---@param parser table
function completion.execute(given, parser)
  io.stdout:write(parser["get_" .. given.shell .. "_complete"](parser))
  return 0
end

return completion
