-- Quotes a key for an error message. Keys may be binary, and messages end up in log files.
local check = require "sediment.base.check"

local function escape(byte) return ("\\x%02X"):format(byte:byte()) end

---@param key string
---@return string
return function(key) return (check.shown(key):gsub("%c", escape)) end
