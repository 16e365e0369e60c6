-- Formats commands that the user can paste into a shell.
local shell = {}

local function octal(byte) return ("\\%03o"):format(byte:byte()) end

--- Quotes a word if it needs that. Bytes that a terminal might interpret are escaped.
---@param word string
---@return string
function shell.word(word)
  if word:find "^[A-Za-z0-9_./:@,=+-]+$" then return word end
  if word:find "[^ -~]" then return "$'" .. word:gsub("[^A-Za-z0-9 _./-]", octal) .. "'" end
  return "'" .. word:gsub("'", "'\\''") .. "'"
end

--- An option and its value, which must not be taken for another option.
---@param flag string
---@param value string
---@return string
function shell.option(flag, value)
  return flag .. (value:find "^%-" and "=" or " ") .. shell.word(value)
end

return shell
