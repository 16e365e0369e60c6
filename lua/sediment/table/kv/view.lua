-- store:view. Its result stands in for a kv of JSON values, which is opened once the topic is a
-- view. That kv never moves to a topic that is no view (current_topic.lua), so its reads need no
-- further check here.
local check = require "sediment.base.check"
local deferred = require "sediment.table.kv.before_fork"
local errors = require "sediment.base.errors"
local format = require "sediment.format"
local keyed = require "sediment.table.values.key_format"
local kv = require "sediment.table.kv"
local kv_topic = require "sediment.table.kv.current_topic"
local methods = require "sediment.table.methods"
local plans = require "sediment.table.kv.plans"
local raw = require "sediment.topic.raw"
local state_table = require "sediment.table"
local table_options = require "sediment.table.options"
local usage = require "sediment.base.usage"

local view = {}

---@class sediment.table.view_handle
---@field name string
---@field open fun(): table?, string?, string? opens the kv
---@field opened any the kv, or false
---@field tuples any the same kv, for a key that is a list
---@field scheduler sediment.scheduler|false if the handle was created before its host forked
---@field closed boolean
local View = { __name = "sediment.table" } ---@type table<string, any>
View.__index = View

local getmetatable, type = getmetatable, type

local OPTIONS = { key_format = true }
local KV_OPTIONS = { format = "json" }
local BOUNDS = { "prefix", "from", "to", "after" }
local TAKES_BOUNDS = { pairs = true, range = true, watch = true }
local READ_ONLY = "%s: the view %s cannot be written; change the rows of its inputs instead"

-- ---- opening ----

local function problem_of(given)
  for name, value in pairs(given) do
    if name == "format" then
      if value ~= "json" then return "format: the values of a view are always JSON" end
    elseif not OPTIONS[name] then
      if table_options.has(name) then return name .. ": use store:kv for this option" end
      return check.unknown_option(name, OPTIONS)
    end
  end
  return table_options.problem { key_format = given.key_format, shared = true }
end

--- Checks the arguments of store:view, and returns the options of its kv.
---@param name any
---@param given any
---@return sediment.kv_options
function view.options(name, given)
  if type(name) ~= "string" then
    usage.reject("view", 1, "name: string expected, got " .. type(name))
  elseif given ~= nil and type(given) ~= "table" then
    usage.reject("view", 2, "table of options expected, got " .. type(given))
  end
  local problem = given and problem_of(given)
  if problem then usage.reject("view", 2, problem) end
  return given and { format = "json", key_format = given.key_format } or KV_OPTIONS
end

local function open_if_view(store, name, options)
  local plan = plans.find(store, name, options)
  if plan then return state_table.open_planned(plan) end
  local topic, message, code = kv_topic.only_view(name, raw.topic(store, name))
  if not topic then return nil, message, code end
  return kv.open_unmarked(store, name, topic, options)
end

--- Opens the kv of a view. The code is `script` while the topic is missing or is no view.
---@param store table a local store
---@param name string
---@param options sediment.kv_options
---@return table?, string?, string?
function view.open_kv(store, name, options)
  local tbl, message, code = open_if_view(store, name, options)
  if not tbl then return kv_topic.only_view(name, nil, message, code) end
  local plain = keyed.unwrap(tbl)
  plain.kv.needs_view = true
  local topic, why, its_code = kv_topic.only_view(name, plain.topic) -- It may have been recreated.
  if topic then return tbl end
  tbl:close()
  return nil, why, its_code
end

local function new_handle(name, open, scheduler)
  return setmetatable({
    name = name, open = open, opened = false, tuples = false, scheduler = scheduler or false,
    closed = false,
  }, View)
end

--- Returns a handle. A view that exists is opened at once, so that no read has to wait for that.
---@param name string
---@param open fun(): table?, string?, string? as view.open_kv
---@return table?, string?, string?
function view.new(name, open)
  local self = new_handle(name, open)
  local tbl, message, code = usage.relay("view", pcall(deferred.open_once, self))
  if tbl or code == "script" then return self end
  return nil, message, code
end

---@param store table a local store
---@param name string
---@param given? sediment.view_options
---@return table?, string?, string?
function view.open(store, name, given)
  check.store(store, "view")
  local options = view.options(name, given)
  return view.new(name, function() return view.open_kv(store, name, options) end)
end

--- For a store under a scheduler, whose host may not have forked yet.
---@param store table its handle
---@param name string
---@param given? sediment.view_options
---@return table?
function view.defer(store, name, given)
  if not store.scheduler:before_fork "view" then return nil end
  local options = view.options(name, given)
  local function open_later()
    local handle, message, code = store:view(name, options)
    if not handle then return nil, message, code end
    return deferred.open_once(handle)
  end
  return new_handle(name, open_later, store.scheduler)
end

-- ---- choosing the table for a call ----

local function has_list(method, argument)
  if type(argument) ~= "table" then return false end
  if not TAKES_BOUNDS[method] then return true end
  for _, name in ipairs(BOUNDS) do
    if type(argument[name]) == "table" then return true end
  end
  return false
end

local function unchanged(key) return key end

-- This format takes a list as a tuple, but any other key as it is stored, and returns stored keys.
-- So each key that one call returns can be passed to any other.
local function new_list_format()
  local tuples = format.new("key", "tuple") ---@type any
  local function encode(key)
    if type(key) == "string" then return key end
    return tuples.encode(key)
  end
  return { name = "tuple", encode = encode, text = unchanged, returns_bytes = true }
end

-- A key format that the program has named also decides what a list means.
local function with_tuples(tbl)
  local plain, keys = keyed.unwrap(tbl)
  return keyed.wrap(plain, keys or new_list_format())
end

---@param given any
---@return boolean
function view.is_handle(given) return getmetatable(given) == View end

--- Returns the table that serves a call, and raises if the call is a write.
---@param self sediment.table.view_handle
---@param method string
---@param argument? any the key, or the options of an iteration
---@return table?, string?, string?
function view.resolve(self, method, argument)
  if self.closed then usage.raise "use after close: the table is closed" end
  if methods.ROWS[method].writes then usage.raise(READ_ONLY:format(method, self.name)) end
  if not self.opened then
    if self.scheduler then self.scheduler:check_forked(method) end
    local tbl, message, code = deferred.open_once(self)
    if not tbl then return nil, message, code end
  end
  if not has_list(method, argument) then return self.opened end
  self.tuples = self.tuples or with_tuples(self.opened)
  return self.tuples
end

-- ---- the class ----

for name, row in pairs(methods.ROWS) do
  View[name] = function(self, ...)
    if getmetatable(self) ~= View then check.bad_receiver(self, View.__name, name, 2) end
    local tbl, message, code = view.resolve(self, name, (...))
    if tbl then return tbl[name](tbl, ...) end
    if name == "ready" and code == "script" then return false end
    if row.raises then errors.fail(code, message) end
    return nil, message, code
  end
end

local general_get = View.get

-- A view's function passes the parts of a tuple one by one, so a reader may try that too.
function View:get(key, next_part)
  if next_part ~= nil then usage.reject("get", 2, "pass the parts of a key as one list") end
  local tbl = getmetatable(self) == View and self.opened
  if not tbl or type(key) == "table" then return general_get(self, key) end
  return tbl:get(key)
end

function View:close()
  check.receiver(self, View, "close", 2)
  self.closed = true
  return not self.opened or self.opened:close()
end

function View:__tostring()
  return "sediment.table (" .. (self.closed and "closed" or self.name) .. ")"
end

function View:__newindex(key)
  error(("the view %s has no field '%s' to set"):format(self.name, tostring(key)), 2)
end

View.__pairs, View.__close = View.pairs, View.close

return view
