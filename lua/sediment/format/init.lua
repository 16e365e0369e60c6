-- Named formats of keys and values, for tables, consumers, jobs and commands.
local check = require "sediment.base.check"
local writable = require "sediment.format.writable"

local format = {}

--- `text` and `value` never wait, and raise an error object if the bytes do not fit.
---@class sediment.format
---@field name string
---@field text fun(bytes: string): string? for keys and for output; nil is a deletion
---@field value fun(bytes: string): any for Lua programs; nil is a deletion
---@field encode? fun(given: any): string?, string? the bytes, or nil and the problem
---@field is_number? boolean
--- Gets the schema of the bytes. A bad record is no failure here, since decoding reports it.
---@field fetch? fun(bytes: string?): true?, string?, string?
---@field is_ready? fun(bytes: string?): boolean whether `fetch` has nothing to do

local BINARY = "string, int32, int64, double, hex, base64"
local NAMES = {
  key = BINARY .. ", window:FORMAT, session:FORMAT, connect or registry",
  value = BINARY .. ", json, connect, debezium or registry",
}
local DESCRIBED = {
  key = { connect = true, registry = true },
  value = { connect = true, registry = true, debezium = true },
}

--- Whether the format's records bring their own schema. Such a format cannot be written, and
--- several byte strings can mean one key.
---@param name? string
---@return boolean
function format.is_described(name) return DESCRIBED.value[name] == true end

--- Returns what is wrong with the name of a format, if anything.
---@param part "key"|"value"
---@param name any
---@return string?
function format.problem(part, name)
  local word = check.keyword(name)
  if DESCRIBED[part][word] or part == "value" and word == "json" then return nil end
  local fits = type(word) == "string" and (part == "key" or not word:find ":")
  if fits and writable.new(word) then return nil end
  return ("%s expected, got %s"):format(NAMES[part], check.shown(name))
end

---@param name string for which `problem` has returned nil
---@return sediment.format
function format.new(name) return (assert(writable.new(check.keyword(name)))) end

return format
