-- Gives an open table the formats of its first load or of a recreated topic (topic/first_load.lua).
--
-- A table takes a new format of its values in place. A key format needs another object
-- (key_format.lua), so there it fails until the program opens it again. A job does that by itself.
local check = require "sediment.base.check"
local codecs = require "sediment.table.values.codec"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local fields = require "sediment.table.fields"
local first_load = require "sediment.topic.first_load"
local formats = require "sediment.table.values.formats"
local lazy = require "sediment.base.lazy"
local table_options = require "sediment.table.options"
local transient = require "sediment.base.transient"
local warnings = require "sediment.table.rules.warnings"

local declared_json = lazy.require "sediment.format.declared_json"

local late_formats = {}

--- It is replaced and never changed, since the handles of one plan share it.
---@class sediment.table.declaration
---@field given table the program's options
---@field watch sediment.first_load.watch

local NO_CODEC = { decode = false, encode = false }
local ANY = "any"

---@param owner table a table or its plan
---@param options table as table_options.declare leaves them
---@param values? sediment.format
---@return sediment.table.codec
function late_formats.new_codec(owner, options, values)
  if not (options.decode or options.format) then return NO_CODEC end
  local codec = codecs.new(owner.name, options, values, warnings.of(owner))
  if options.is_declared_json then codec.encode = declared_json(codec.encode) end
  return codec
end

--- Sets the fields that convert the values.
---@param tbl table
---@param options table
---@param codec sediment.table.codec
function late_formats.set_codec(tbl, options, codec)
  tbl.decode, tbl.encode, tbl.format = codec.decode, codec.encode, codec.format or false
  tbl.has_own_values = codec.decode and not options.decode
end

local function declaration_of(plan)
  local given = plan.options.given
  local values, keys = table_options.inherited(given, ANY, ANY)
  if values ~= ANY and keys ~= ANY then return false end
  return { given = given, watch = { format = plan.value_name, key_format = plan.key_name } }
end

--- Call it before a local table first reads its topic.
---@param tbl sediment.table.fields
---@param plan sediment.table.plan
function late_formats.begin(tbl, plan)
  if plan.declaration == nil then plan.declaration = declaration_of(plan) end
  tbl.declaration = plan.declaration
  tbl.awaits_formats = plan.declaration ~= false and not plan.has_final_formats
end

--- Call it when the table has moved to a recreated topic.
---@param tbl table
function late_formats.note_new_topic(tbl)
  if not tbl.declaration then return end
  local watch = check.copy_with(tbl.declaration.watch, "is_recreated", true)
  tbl.declaration = { given = tbl.declaration.given, watch = watch }
  tbl.awaits_formats = true
end

local function take_values(tbl, found)
  local options = table_options.take(tbl.declaration.given, tbl.scheduler)
  table_options.declare(options, found.format, found.key_format)
  local _, values = formats.prepare(tbl.log, tbl.scheduler, tbl.store, tbl.name, options)
  late_formats.set_codec(tbl, options, late_formats.new_codec(tbl, options, values))
  tbl:use_codec(options)
end

-- Returns whether the table now has those formats.
local function take(tbl, found)
  local given, old = tbl.declaration.given, tbl.declaration.watch
  local old_values, old_keys = table_options.inherited(given, old.format, old.key_format)
  local values, keys = table_options.inherited(given, found.format, found.key_format)
  if keys ~= old_keys then return false end
  if values ~= old_values then
    if not tbl:can_change_codec(old.is_recreated) then return false end
    take_values(tbl, found)
  end
  tbl.declaration = { given = given, watch = found }
  return true
end

--- Call it before a table with `awaits_formats` converts a key or a value.
---@param tbl table
---@return true?, string?, string?
function late_formats.check(tbl)
  if tbl.closed or tbl.life.closed then return true end
  local has_read = tbl.map and tbl.source and (tbl.source:position(0) or 0) > 0
  local is_final = has_read or core.has_had_records(tbl.topic)
  local found = first_load.find(tbl.declaration.watch, tbl.topic)
  tbl.rejects_formats = found ~= nil and not take(tbl, found)
  fields.choose_checks(tbl)
  if tbl.rejects_formats then
    return transient.fail(first_load.REOPEN:format(tbl.name), "policy")
  end
  if not is_final then return true end
  tbl.awaits_formats = false
  if tbl.map then tbl:choose_paths() end
  return true
end

-- A table in memory gets its keys only through an update, which has made the check.
local function is_empty(tbl)
  if tbl.source == nil then return true end
  return tbl.map and tbl.source == tbl.map and tbl.map:count() == 0
end

--- The same for a read, which raises its failures. A miss in an empty table needs no formats.
---@param tbl table
function late_formats.before_read(tbl)
  if not tbl.rejects_formats and is_empty(tbl) then return end
  errors.must(late_formats.check(tbl))
end

return late_formats
