-- Splits a stream of JSON into objects and their members. Values keep their source text, which a
-- decoder such as cjson would not do: it rounds 64-bit ids and reorders members.
local scanner = {}

---@param s string
---@param at integer
---@return integer at
---@return string character empty at the end
function scanner.skip_space(s, at) return s:match("^[ \t\r\n]*()(.?)", at) end

--- Whether the object at the start of the text has its closing brace. It need not be valid.
---@param s string
---@return boolean
function scanner.is_closed(s)
  return s:gsub("\\.", ""):gsub('"[^"]*"?', ""):find "^%b{}" ~= nil
end

return scanner
