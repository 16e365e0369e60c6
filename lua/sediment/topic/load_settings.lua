-- What `sediment load` and `produce` save with a local topic: the types of its columns, and how its
-- last file was read. csrc/catalog/FORMAT.md specifies the text.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local load_settings = {}

--- Such a column is stored as text; see command/produce/evidence.lua.
---@alias sediment.undecided "empty"|"only_t"|"only_f"|"only_markers"|"marked_numbers"
---@alias sediment.column_type "text"|"numbers"|"booleans"|"nullable_booleans"|sediment.undecided

---@class sediment.load_settings
---@field options table<string, string[]> the arguments of each option; a flag has an empty one
---@field types table<string, sediment.column_type> by the column's name

local must = errors.must

local function escaped(word)
  return (word:gsub("[%%%z\n]", function(c) return ("%%%02X"):format(c:byte()) end))
end

local function unescaped(word)
  return (word:gsub("%%(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end))
end

---@param settings sediment.load_settings
---@return string
local function encode(settings)
  local lines = {}
  for _, name in ipairs(check.sorted_keys(settings.options)) do
    for _, word in ipairs(settings.options[name]) do
      lines[#lines + 1] = "option " .. name .. " " .. escaped(word) .. "\n"
    end
  end
  for _, name in ipairs(check.sorted_keys(settings.types)) do
    lines[#lines + 1] = "column " .. settings.types[name] .. " " .. escaped(name) .. "\n"
  end
  return table.concat(lines)
end

--- Without a topic, and on a cluster, the settings are empty.
---@param topic? sediment.topic without formats
---@return sediment.load_settings
function load_settings.read(topic)
  local settings = { options = {}, types = {} }
  if not (topic and check.is_local(topic)) then return settings end
  for kind, word, rest in must(core.read_load_file(topic)):gmatch "(%a+) (%S+) ([^\n]*)\n" do
    if kind == "column" then
      settings.types[unescaped(rest)] = word
    elseif kind == "option" then
      settings.options[word] = settings.options[word] or {}
      table.insert(settings.options[word], unescaped(rest))
    end
  end
  return settings
end

--- Saves them durably, unless they are saved already or the topic is on a cluster.
---@param topic sediment.topic without formats
---@param settings sediment.load_settings
function load_settings.write(topic, settings)
  if not check.is_local(topic) then return end
  local text = encode(settings)
  if text ~= must(core.read_load_file(topic)) then must(core.write_load_file(topic, text)) end
end

return load_settings
