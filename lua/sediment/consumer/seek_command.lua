-- Formats the command that moves a group to an offset, for the user to paste into a shell.
local shell = require "sediment.base.shell"

---@class sediment.seek_command
---@field group string
---@field offset integer
---@field topic string
---@field partition? integer
---@field store? string
---@field command_config? string

---@param seek sediment.seek_command
---@return string
return function(seek)
  local words = { ("--seek %.0f"):format(seek.offset), shell.option("--topic", seek.topic) }
  if seek.partition then table.insert(words, ("--partition %d"):format(seek.partition)) end
  if seek.store then table.insert(words, shell.option("--store", seek.store)) end
  if seek.command_config then
    table.insert(words, shell.option("--command-config", seek.command_config))
  end
  if seek.group:find "^%-" then
    table.insert(words, "-- " .. shell.word(seek.group))
  else
    table.insert(words, 1, shell.word(seek.group))
  end
  return "sediment groups " .. table.concat(words, " ")
end
