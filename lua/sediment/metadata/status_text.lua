-- The one-line text in which mirrors and jobs publish their status. job/FORMAT.md specifies it.
local unicode = require "sediment.base.unicode"

local status_text = {}

---@class sediment.status_layout
---@field mark string the first words
---@field texts string[] the names of the fields
---@field numbers string[]
---@field omitted string stands for a warning that did not fit

local LENGTH_MAX = 4096 -- of a commit's metadata
local TEXT_MAX = 400 -- Escaping can triple it.

local function escape(text)
  return (text:gsub("[^!-$&-~]", function(c) return ("%%%02X"):format(c:byte()) end))
end

local function unescape(text)
  return (text:gsub("%%(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end))
end

---@param text string
---@return string
function status_text.shorten(text) return unicode.abbreviate(text, TEXT_MAX) end

---@param layout sediment.status_layout
---@param status table it may also have a list `warnings`
---@return string
function status_text.encode(layout, status)
  local words = { layout.mark }
  for _, name in ipairs(layout.texts) do
    local text = status[name]
    if text then words[#words + 1] = name .. "=" .. escape(status_text.shorten(text)) end
  end
  for _, name in ipairs(layout.numbers) do
    if status[name] then words[#words + 1] = ("%s=%.0f"):format(name, status[name]) end
  end
  local text, warnings = table.concat(words, " "), status.warnings or {}
  for i, warning in ipairs(warnings) do
    local word = " warning=" .. escape(status_text.shorten(warning))
    local room = LENGTH_MAX - #text - (#warnings - i) * #" warning="
    text = text .. (#word <= room and word or " warning=")
  end
  return text
end

--- Returns nil for a text that is not such a status.
---@param layout sediment.status_layout
---@param text? string
---@param defaults? table receives the fields
---@return table?
function status_text.decode(layout, text, defaults)
  if not (text and text:find("^" .. layout.mark .. " ")) then return nil end
  local fields, status = {}, defaults or {}
  for name, value in text:gmatch "([a-z_]+)=([!-~]*)" do fields[name] = value end
  for _, name in ipairs(layout.texts) do status[name] = fields[name] and unescape(fields[name]) end
  for _, name in ipairs(layout.numbers) do
    local digits = fields[name] and fields[name]:match "^%d+$"
    if digits then status[name] = tonumber(digits) end
  end
  for warning in text:gmatch " warning=([!-~]*)" do
    status.warnings = status.warnings or {}
    table.insert(status.warnings, warning == "" and layout.omitted or unescape(warning))
  end
  return status.state and status or nil
end

return status_text
