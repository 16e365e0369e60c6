-- From a key on the command line to the stored keys, and hints for a key that was not found.
local check = require "sediment.base.check"
local core = require "sediment.core"
local normalize = require("sediment.format.field_order").normalize
local formats = require "sediment.command.formats"
local keys = require "sediment.admin.keys"
local registry = require "sediment.registry"

local naming = {}

local QUIET = { on_progress = function() end }
local CACHED_KEYS = 10000

--- Returns the stored key, or a test of stored keys if the format has several spellings.
---@param format? sediment.format
---@param name string
---@return string|fun(key: string?): boolean
function naming.wanted(format, name)
  if not format or format.encode then
    return formats.encoder(format and format.name, "key", "usage")(name) --[[@as string]]
  end
  local matches, count = {}, 0
  name = normalize(name)
  return function(key)
    if not key then return false end
    if matches[key] == nil then
      if count == CACHED_KEYS then matches, count = {}, 0 end
      matches[key] = normalize(formats.key_text(format, key) or "") == name
      count = count + 1
    end
    return matches[key]
  end
end

--- Returns the name of each stored key that one of the names stands for.
---@param topic sediment.topic
---@param format? sediment.format
---@param names string[]
---@return table<string, string>
function naming.spellings(topic, format, names)
  local found, is_wanted = {}, {}
  for _, name in ipairs(names) do
    is_wanted[normalize(name)] = name
    if not format or format.encode then found[naming.wanted(format, name)] = name end
  end
  if not format or format.encode then return found end
  local options = check.copy_with(QUIET, "isolation", "uncommitted") -- Those are on disk too.
  keys.scan(topic, options, function(_, _, key)
    local name = key and formats.key_text(format, key)
    if name then found[key] = is_wanted[normalize(name)] end
  end)
  return found
end

local function appearance(key)
  if key:find '^{%s*"schema"%s*:' then return "look like Kafka Connect's JSON", "connect" end
  if key:find "[%z\1-\8\14-\31]" or not core.is_utf8(key) then
    local is_framed = registry.is_framed(key) and key:sub(2, 5) ~= "\0\0\0\0" and #key ~= 8
    return "look binary", is_framed and "registry" or #key == 8 and "int64"
      or key:find "^%Z+%z%z\1.........$" and "window:string" or "hex"
  end
  if key:find '^{%s*"' then return "are JSON objects", "connect" end
end

local MISFIT = "the topic has keys that do not fit --key-format %s"
local RESPELLED = "the topic has it as %s; pass that, or --key-format connect"
local UNNAMED = "the topic has keys that %s; name their format, as in --key-format %s"

--- Returns why one of the names may have missed a key of the topic, and that name. It returns
--- nothing if there is no reason to think so.
---@param topic sediment.topic
---@param format? sediment.format
---@param names string[] that were not found
---@param limit number of the records to examine
---@return string? hint, string? name
function naming.hint(topic, format, names, limit)
  if not names[1] or format and not format.encode then return nil end -- Every key was decoded.
  local by_appearance, hint, missed = {}, nil, names[1]
  local objects = {}
  for _, name in ipairs(names) do
    by_appearance[appearance(name) or ""] = name
    if name:find "^%s*{" then objects[normalize(name)] = name end
  end
  keys.scan(topic, QUIET, function(_, _, key, value)
    if key and format then
      local text = check.catch(format.text, key)
      -- A window's inner key may have a format of its own.
      local fits = text and not (format.name:find ":string$" and appearance(text))
      hint = not fits and MISFIT:format(format.name) or nil
    elseif key and value and next(objects) and (objects[normalize(key)] or key) ~= key then
      hint, missed = RESPELLED:format(check.shown(key)), objects[normalize(key)]
    elseif key and appearance(key) then
      local looks, example = appearance(key)
      for own, name in pairs(by_appearance) do
        if own ~= looks then hint, missed = UNNAMED:format(looks, example), name end
      end
    end
    limit = limit - 1
    return hint ~= nil or limit <= 0
  end)
  return hint, missed
end

--- Whether the topic also has keys that look like a name, so that it may just be absent.
---@param topic sediment.topic
---@param name string
---@return boolean
function naming.has_similar(topic, name)
  local looks, found = appearance(name), false
  keys.scan(topic, QUIET, function(_, _, key, value)
    found = key ~= nil and value ~= nil and appearance(key) == looks
    return found
  end)
  return found
end

--- As `hint`, from the first records, as an addition to a message.
---@param topic sediment.topic
---@param format? sediment.format
---@param name string
---@return string
function naming.advice(topic, format, name)
  local hint = check.catch(naming.hint, topic, format, { name }, 100)
  return hint and "; " .. hint or ""
end

--- Fails if the topic has a truncation, which has no key and so escapes a lookup by key.
---@param topic sediment.topic
---@param format? sediment.format of the values
---@param until_ms? integer
function naming.check_keyless(topic, format, until_ms)
  if not (format and format.has_keyless_events) then return end
  keys.scan(topic, QUIET, function(p, offset, key, value, timestamp)
    if key or timestamp > (until_ms or timestamp) then return end
    formats.value_text(format, value, p, offset)
  end)
end

return naming
