-- The formats that `load` declares for a local table that has never had a record, even if a
-- program has created it. A config that the topic already has is left alone.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local history = require "sediment.command.produce.history"
local saved_options = require "sediment.command.load.saved_options"
local tuple = require "sediment.format.tuple"

local declaration = {}

local must = errors.must
local NOW_TUPLE = "%s, but a table's keys cannot become tuples, because its log retains the old "
  .. "ones; load the file under a new name, or first run `sediment topics %s --delete`"

--- Whether the load will declare the formats that the topic lacks.
---@param topic? sediment.topic nil if there is none yet
---@return boolean
function declaration.is_due(topic)
  return not topic or check.is_local(topic) and history.is_unused(topic)
end

--- Fails if a new key would put tuples into a table that cannot declare them.
---@param topic? sediment.topic
---@param rows sediment.load.rows
---@param changes sediment.load.changes
---@param settings sediment.load_settings those of the last load
function declaration.check_key(topic, rows, changes, settings)
  local given = rows.given
  if not rows.first_tuple or given.key_format or declaration.is_due(topic) then return end
  local change = saved_options.key_change(given, settings.options)
  local had_tuples = changes.example and tuple.text(changes.example)
  if change and not had_tuples then errors.fail("policy", NOW_TUPLE, change, given.topic) end
end

---@param topic sediment.topic
---@param rows sediment.load.rows
function declaration.add(topic, rows)
  if not declaration.is_due(topic) then return end
  local given, described, configs = rows.given, must(topic:describe()), {}
  local formats = {
    format = given.value_format or not given.value and "json",
    ["key.format"] = rows.first_tuple and "tuple" or given.key_format,
  }
  for name, format in pairs(formats) do
    local can_be_declared = format and not format:find ":" -- The keys of windows cannot.
    if can_be_declared and described[name].source ~= "topic" then configs[name] = format end
  end
  if next(configs) then must(topic:alter(configs)) end
end

return declaration
