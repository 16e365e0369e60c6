-- Gives a local target that has never had a record its source's formats and what `load` has saved.
-- The target may be older than the source's first load, or its user may have created it.
local core = require "sediment.core"
local declared = require "sediment.topic.declared"
local errors = require "sediment.base.errors"
local first_load = require "sediment.topic.first_load"
local load_settings = require "sediment.topic.load_settings"

local formats = {}

local must = errors.must

local CONFLICT = "topic '%s' of the target has the %s %s, but the source has %s, so its records "
  .. "would be misread; delete the target's topic, or set that config"
local NOT_ROWS = "topic '%s' of the target has the %s %s, but a row mirror writes keys as text and "
  .. "values as JSON; choose another topic, or reset that config"

-- The two formats of a side, in the order of declared.CONFIGS.
local function names_of(side)
  if not side.is_cluster then must(core.config_version(side.topic)) end -- It reads them again.
  return { declared.find(side.store, side.name, side.topic) }
end

-- A source that declares nothing may still have such records, unless `load` has written them.
local function check_conflict(source, target, names)
  local own = names_of(target)
  for i, config in ipairs(declared.CONFIGS) do
    local differs = own[i] and own[i] ~= names[i]
    if differs and (names[i] or first_load.has_run(source.topic)) then
      errors.fail("policy", CONFLICT, target.name, config, own[i], names[i] or "string")
    end
  end
end

local function inherit_configs(topic, names)
  local described, configs = must(topic:describe()), {}
  for i, config in ipairs(declared.CONFIGS) do
    if described[config].source ~= "topic" then configs[config] = names[i] end
  end
  if next(configs) then must(topic:alter(configs)) end
end

local function is_empty(settings) return not (next(settings.options) or next(settings.types)) end

--- Call it before any record is copied. Raises if the target declares other formats.
---@param source table see endpoint.lua
---@param target table
---@param names? string[] the formats that the program has declared for a source on a cluster
function formats.inherit(source, target, names)
  if target.is_cluster or not source.topic then return end
  names = names or names_of(source)
  check_conflict(source, target, names)
  if core.has_had_records(target.topic) then return end
  inherit_configs(target.topic, names)
  if not is_empty(load_settings.read(target.topic)) then return end
  load_settings.write(target.topic, load_settings.read(source.topic))
end

--- Raises if the target of a row mirror declares formats that its rows would not have.
---@param target table
function formats.check_rows(target)
  if target.is_cluster then return end
  for i, name in pairs(names_of(target)) do
    local config = declared.CONFIGS[i]
    if name ~= "json" then errors.fail("policy", NOT_ROWS, target.name, config, name) end
  end
end

return formats
