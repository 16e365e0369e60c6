-- Stands for a table that was declared before the host forked. Each worker opens it on first use.
local check = require "sediment.base.check"
local methods = require "sediment.table.methods"

local deferred = {}

local Deferred = { __name = "sediment.table" } ---@type table<string, any>
Deferred.__index = Deferred

-- Opening can yield, and the host may drop the request there. So requests do not wait for each
-- other, and the first table to be ready is kept.
local function open(self, method)
  self.scheduler:check_forked(method)
  if self.closed then error("use after close: the table is closed", 3) end
  local state, message, code = self.open()
  self.opened = self.opened or not self.closed and state or false
  if state and state ~= self.opened then state:close() end
  if self.closed then return nil, "the table was closed while it opened", "closed" end
  return self.opened, message, code
end

for name, row in pairs(methods.ROWS) do
  Deferred[name] = function(self, a, b, c)
    if getmetatable(self) ~= Deferred then check.bad_receiver(self, Deferred.__name, name, 2) end
    local state, message, code = self.opened, nil, nil
    if not state then state, message, code = open(self, name) end
    if state then return state[name](state, a, b, c) end
    if row.raises then check.or_throw(nil, message, code) end
    return nil, message, code
  end
end

function Deferred:close()
  check.receiver(self, Deferred, "close", 2)
  self.closed = true
  return not self.opened or self.opened:close()
end

function Deferred:__tostring()
  return "sediment.table (" .. (self.closed and "closed" or self.name) .. ")"
end

function Deferred:__newindex(key)
  error(("the table %s has no field '%s' to set; use put"):format(self.name, tostring(key)), 2)
end

Deferred.__pairs, Deferred.__close = Deferred.pairs, Deferred.close

---@param name string
---@param scheduler sediment.scheduler
---@param f fun(): table?, string?, string? opens the table
---@return table
function deferred.new(name, scheduler, f)
  local self = { name = name, scheduler = scheduler, open = f, opened = false, closed = false }
  return setmetatable(self, Deferred)
end

--- Returns the table that the argument of a call stands for, and any other argument unchanged.
---@param given any
---@param method string
---@return any, string?, string?
function deferred.resolve(given, method)
  if getmetatable(given) ~= Deferred then return given end
  if given.opened then return given.opened end
  return open(given, method)
end

return deferred
