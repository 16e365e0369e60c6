-- A message can quote a record or a script's error, whose control characters a terminal would obey.
local core = require "sediment.core"

--- Escapes control characters and invalid UTF-8. Line breaks, tabs and backslashes are retained.
---@param message string
---@return string
return function(message) return (message:gsub("[^\n\t\\]+", core.escaped)) end
