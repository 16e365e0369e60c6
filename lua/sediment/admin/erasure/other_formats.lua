-- The same key in other formats. A topic may have records from before it declared its key.format,
-- and other topics may declare another one.
local errors = require "sediment.base.errors"
local writable = require "sediment.format.writable"

local other_formats = {}

local NUMBERS = { "int32", "int64", "double" }

--- Returns the declared format of a topic's keys, if a key has one spelling in it.
---@param topic sediment.topic
---@return sediment.format?
function other_formats.declared(topic)
  local name = errors.must(topic:config())["key.format"]
  return name and name ~= "string" and writable.new(name) or nil
end

--- Returns the text of each stored key. A key that does not fit the format is its own text.
---@param keys table<string, true>
---@param format? sediment.format
---@return table<string, string> by stored key
function other_formats.texts(keys, format)
  local texts = {}
  for key in pairs(keys) do texts[key] = format and errors.catch(format.text, key) or key end
  return texts
end

local function spellings_of(text)
  local list = { text }
  for _, name in ipairs(NUMBERS) do
    local format = assert(writable.new(name))
    local bytes = format.encode(text)
    -- A double may have rounded the number to that of another key.
    if bytes and format.text(bytes) == text then list[#list + 1] = bytes end
  end
  return list
end

--- Finds how keys were stored before the format was declared. A spelling that may be another key is
--- `doubtful`, and must not be erased: the text "12345678" is also a valid int64, and the int32
--- 825373492 is also the text "1234".
---@param texts table<string, string> as from `texts`
---@param format sediment.format
---@return table<string, string> earlier the present key, by spelling
---@return table<string, true> doubtful
function other_formats.earlier(texts, format)
  local earlier, doubtful = {}, {}
  for key, text in pairs(texts) do
    local fits = errors.catch(format.text, key) ~= nil
    for _, spelling in ipairs(fits and spellings_of(text) or {}) do
      local is_text = spelling == text
      if errors.catch(format.text, spelling) then
        doubtful[spelling] = is_text and format.is_number and not texts[text] or nil
      elseif not is_text and spelling:find "^[ -~]+$" then
        doubtful[spelling] = true
      else
        earlier[spelling] = key
      end
    end
  end
  return earlier, doubtful
end

--- Returns the stored keys to search another topic for.
---@param topic sediment.topic
---@param keys table<string, true> as the erased topic stores them
---@param texts table<string, string>
---@return table<string, true>
function other_formats.keys_in(topic, keys, texts)
  local wanted, format = {}, other_formats.declared(topic)
  for key in pairs(keys) do wanted[key] = true end
  for _, text in pairs(texts) do
    wanted[text] = true
    local bytes = format and format.encode(text)
    if bytes then wanted[bytes] = true end
  end
  return wanted
end

return other_formats
