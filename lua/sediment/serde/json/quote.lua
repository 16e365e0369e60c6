-- Writes a JSON string. Keys are built with it, so the spelling must not change.
local function escape(c)
  return c == '"' and '\\"' or c == "\\" and "\\\\" or ("\\u%04x"):format(c:byte(-1))
end

--- Escapes all control characters, including those from U+007F to U+009F.
---@param bytes string
---@return string
return function(bytes)
  if not bytes:find '[%z\1-\31"\\\127\194]' then return '"' .. bytes .. '"' end
  return '"' .. bytes:gsub('[%z\1-\31"\\\127]', escape):gsub("\194[\128-\159]", escape) .. '"'
end
