-- Finds what Debezium's PostgreSQL connector sends instead of a large value that has not changed.
local core = require "sediment.core"
local name_uuid = require "sediment.changelog.name_uuid"
local text = require "sediment.changelog.text"
local types = require "sediment.changelog.types"

local DEFAULT, REPLACEMENT = "__debezium_unavailable_value", "\239\191\189"

---@class sediment.changelog.placeholders
---@field setting string the connector's unavailable.value.placeholder
---@field codes string its bytes as Java's numbers, with commas
---@field forms table<string, true> its JSON texts
local Placeholders = {}
Placeholders.__index = Placeholders

--- Returns the bytes that a value of unavailable.value.placeholder stands for, or nil and why not.
---@param setting string
---@return string?, string?
function Placeholders.parse(setting)
  local hex = setting:match "^hex:(.*)$"
  if (hex or setting) == "" or hex and (#hex % 2 == 1 or hex:find "%X") then
    return nil, "a text, or hex: and pairs of hexadecimal digits, expected"
  end
  return hex and hex:gsub("..", function(pair) return string.char(tonumber(pair, 16)) end)
    or setting
end

-- As Java decodes UTF-8: a stray byte, a surrogate or an incomplete sequence is one U+FFFD.
local function decoded(bytes)
  return (bytes:gsub("\237[\160-\191][\128-\191]?", "\255"):gsub("[\128-\255][\128-\191]*",
    function(run)
      for n = math.min(#run, 4), 2, -1 do
        local head, rest = run:sub(1, n), REPLACEMENT:rep(#run - n)
        if core.is_utf8(head) then return head .. rest end
        if core.is_utf8(head .. "\128") or core.is_utf8(head .. "\128\128") then
          return REPLACEMENT .. rest
        end
      end
      return REPLACEMENT:rep(#run)
    end))
end

---@param setting? string one that `parse` accepts
---@return sediment.changelog.placeholders
function Placeholders.new(setting)
  setting = setting or DEFAULT
  local bytes = assert(Placeholders.parse(setting))
  local codes = bytes:gsub(".", function(c) return "," .. (c:byte() + 128) % 256 - 128 end):sub(2)
  local hex = bytes:gsub(".", function(c) return ("%02x"):format(c:byte()) end)
  local word, base64 = decoded(bytes), core.to_base64(bytes)
  local url_safe = core.to_base64url(bytes) .. base64:match "=*$" -- The connector pads it too.
  local pair = text.join({ word }, { text.quote(word) })
  -- By the column's type: hstore, an array of UUIDs or of numbers, text, bytes, or their arrays.
  local forms = { [pair] = true, [text.quote(pair)] = true }
  forms['["' .. name_uuid(bytes) .. '"]'] = true
  for _, item in ipairs { "%0", "%0.0", '"%0"' } do
    forms["[" .. codes:gsub("[^,]+", item) .. "]"] = true
  end
  for _, spelling in ipairs { word, base64, url_safe, hex } do
    forms[text.quote(spelling)], forms["[" .. text.quote(spelling) .. "]"] = true, true
  end
  return setmetatable({ setting = setting, codes = codes, forms = forms }, Placeholders)
end

local function significant(array) return (array:gsub('[]["0.]', "")) end

-- In an array of decimals the placeholder depends on the scale, so this gives it a fixed form.
local function normalize(codes, row, plan)
  local names, values = text.split(row)
  local has_changed = false
  for i, name in ipairs(names) do
    local convert = values[i]:byte() == 91 and #values[i] > #codes and plan.columns[name]
    if convert and significant(convert(values[i]) or "") == significant(codes) then
      values[i], has_changed = "[" .. codes .. "]", true
    end
  end
  return has_changed and text.join(names, values) or row
end

-- Writers of JSON differ in their white space, and in what they escape.
local function canonical(raw)
  if not raw:find("\\", 1, true) then return core.json_minify(raw) end
  if raw:byte() == 34 then return text.quote(core.json_unquote(raw) or "") end
  local names, values = text.split(raw)
  if values[2] then return raw end
  values[1] = canonical(values[1])
  return names[1] and text.join(names, values) or "[" .. values[1] .. "]"
end

--- Returns a row with its columns converted except for placeholders, and whether it has one.
---@param row string
---@param plan? sediment.changelog.plan
---@param is_raw? boolean converts nothing
---@return string, boolean
function Placeholders:rewrite(row, plan, is_raw)
  if plan and plan.has_arrays then row = normalize(self.codes, row, plan) end
  if is_raw then plan = nil end
  -- This is faster, but finds only texts of 30 to 400 bytes, in one spelling.
  if self.setting == DEFAULT then return types.rewrite(row, plan, self.forms) end
  local found, names, values = {}, text.split(row)
  for i, raw in ipairs(values) do
    local form = canonical(raw)
    if self.forms[form] then found[i], values[i] = form, "null" end
  end
  if not next(found) then return types.rewrite(row, plan) end
  names, values = text.split((types.rewrite(text.join(names, values), plan)))
  for i, form in pairs(found) do values[i] = form end
  return text.join(names, values), true
end

--- Returns the names of a row's columns that have a placeholder.
---@param row string JSON text without white space
---@return string[]
function Placeholders:columns(row)
  local found, names, values = {}, text.split(row)
  for i, name in ipairs(names) do found[#found + 1] = self.forms[values[i]] and name or nil end
  return found
end

--- Replaces them by the values of an earlier row. Also returns the name of a column that it lacks.
---@param row string
---@param previous? string|false
---@return string, string?
function Placeholders:replace(row, previous)
  local members, missing = core.json_object(previous or nil) or {}, nil
  local names, values = text.split(row)
  for i, name in ipairs(names) do
    values[i] = self.forms[values[i]] and members[name] or values[i]
    missing = missing or self.forms[values[i]] and name or nil
  end
  return text.join(names, values), missing
end

return Placeholders
