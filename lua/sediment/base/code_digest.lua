-- A digest of a Lua function's code, including the functions that it defines. It covers neither
-- the values of upvalues nor other functions that it calls, and it differs between interpreters.
local core = require "sediment.core"

local load = load -- A host may hide it later.
local jit_util = rawget(_G, "jit") and require "jit.util"

local function spell(constant)
  if type(constant) == "string" then return ("%q"):format(constant) end
  if type(constant) == "number" then return ("%a"):format(constant) end
  if type(constant) == "boolean" then return tostring(constant) end
  return "?" -- A placeholder for a field that is computed.
end

local function take_fields(template)
  local fields = {}
  for key, value in pairs(template) do
    table.insert(fields, spell(key) .. "=" .. spell(value))
    template[key] = nil
  end
  table.sort(fields)
  return { value = table.concat(fields, ",") }
end

-- LuaJIT dumps the constant fields of a table constructor in an order that differs from process to
-- process. So this moves them out of a function's constants, in sorted order.
local function take_templates(prototype, parts)
  for i = 1, jit_util.funcinfo(prototype).gcconsts do
    local constant = jit_util.funck(prototype, -i)
    if type(constant) == "proto" then take_templates(constant, parts) end
    if type(constant) == "table" then table.insert(parts, take_fields(constant)) end
  end
end

--- Returns 16 hex digits, or nil for a function that is not written in Lua.
---@param f function
---@return string?
return function(f)
  local is_lua, code = pcall(string.dump, f, true)
  if not is_lua then return nil end
  local parts = {}
  if jit_util then
    local copy = assert(load(code)) -- It is never called.
    take_templates(copy, parts)
    code = string.dump(copy, true)
  end
  table.insert(parts, { value = code })
  return core.digest("", parts)
end
