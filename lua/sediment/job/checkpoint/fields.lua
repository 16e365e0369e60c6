-- Gives a restored state the fields that a newer `init` sets. A checkpoint records which keys
-- `init` set, its shape, so that a field that the script has removed since is not taken for new.
local anchors = require "sediment.job.checkpoint.anchors"

local KEYS_MAX = 1000 -- A larger nested table holds data, not fields; each save repeats the shape.
local IS_NAME = { string = true, number = true, boolean = true }

---@alias sediment.checkpoint.shape table<any, true|table> a nested shape, or true for a leaf

---@class sediment.checkpoint.fields
---@field source string the script's text
---@field common? sediment.checkpoint.shape|false false if the checkpoint does not record it
---@field by_key table<any, sediment.checkpoint.shape> the states that have another shape
---@field last? sediment.checkpoint.shape reused, so that equal shapes are saved once
---@field grew? boolean `init` has set a new field in this run
local Fields = {}
Fields.__index = Fields

---@param t table
---@return boolean
local function is_small(t)
  local key
  for _ = 0, KEYS_MAX do
    key = next(t, key)
    if key == nil then return true end
  end
  return false
end

---@param state table
---@return sediment.checkpoint.shape
local function shape_of(state)
  local unvisited = {}
  for _, root in ipairs((anchors.find(state))) do unvisited[root] = true end
  local function visit(t)
    local shape = {}
    unvisited[t] = nil
    for key, value in next, t do
      if IS_NAME[type(key)] then
        local is_nested = unvisited[value] and is_small(value)
        shape[key] = is_nested and visit(value) or true
      end
    end
    return shape
  end
  return visit(state)
end

---@param t any
---@param shape? sediment.checkpoint.shape|false
---@return boolean
local function has_shape(t, shape)
  if not shape or type(t) ~= "table" then return false end
  for key in next, t do
    if IS_NAME[type(key)] and not shape[key] then return false end
  end
  for key, nested in next, shape do
    local value = rawget(t, key)
    if value == nil then return false end
    if nested ~= true and not has_shape(value, nested) then return false end
  end
  return true
end

--- Checkpoints of 0.2.0 have no shape. A field that they lack is new if the script uses it by name
--- and never sets it to nil.
---@param source string
---@param key any
---@return boolean
local function is_never_removed(source, key)
  if type(key) ~= "string" or not key:find "^[%a_][%w_]*$" then return false end
  local use = "%." .. key .. "%f[^%w_]"
  return source:find(use) ~= nil and not source:find(use .. "[^\n=]*=[^\n=]*%f[%w]nil%f[%W]")
end

--- Lists the fields of `fresh` that are not in the shape `known`, parents first.
---@param self sediment.checkpoint.fields
---@param fresh table
---@param shape sediment.checkpoint.shape that of `fresh`
---@param known sediment.checkpoint.shape|false
---@return { path: any[], key: any, value: any }[]
local function additions(self, fresh, shape, known)
  local list = {}
  local function visit(t, now, before, path)
    for key, nested in next, now do
      local was, value = before and before[key], rawget(t, key)
      if was == nil or was == false and is_never_removed(self.source, key) then
        list[#list + 1] = { path = path, key = key, value = value }
      end
      if nested ~= true and was ~= true then
        local below = table.move(path, 1, #path, 1, {})
        below[#below + 1] = key
        visit(value, nested, before and (was or {}), below)
      end
    end
  end
  if shape ~= known then visit(fresh, shape, known, {}) end
  return list
end

---@param self sediment.checkpoint.fields
---@param state any
---@param list { path: any[], key: any, value: any }[]
local function add(self, state, list)
  for _, field in ipairs(list) do
    local target = anchors.at(state, field.path)
    if target and rawget(target, field.key) == nil then
      target[field.key], self.grew = field.value, true
    end
  end
end

--- For a script without `key`.
---@param state table as `init` left it
---@param restore? function replaces its contents with the saved ones
function Fields:restore(state, restore)
  local shape, known = shape_of(state), self.common
  self.common, self.by_key = shape, {}
  if not restore then return end
  local list = additions(self, state, shape, known or false)
  restore()
  add(self, state, list)
end

local function reused_shape(self, fresh, known)
  if has_shape(fresh, known) then return known end
  if has_shape(fresh, self.last) then return self.last end
  return shape_of(fresh)
end

--- For a script with `key`, after each call of `init`.
---@param name string|number
---@param fresh table as `init` left it
---@param restored? table the key's saved state
function Fields:restore_key(name, fresh, restored)
  local known = self.by_key[name] or self.common
  local shape = reused_shape(self, fresh, known)
  if self.common == nil then self.common = shape end
  self.last, self.by_key[name] = shape, shape ~= self.common and shape or nil
  if restored and shape ~= known then
    add(self, restored, additions(self, fresh, shape, known or false))
  end
end

---@param source string
---@param saved? table the checkpoint's metadata
---@return sediment.checkpoint.fields
function Fields.new(source, saved)
  local self = { source = source, by_key = saved and saved.key_fields or {} }
  if saved then self.common = saved.fields or false end
  return setmetatable(self, Fields)
end

return Fields
