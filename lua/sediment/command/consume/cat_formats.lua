-- Converts the records of `sediment cat` by --key-format and --value-format.
local core = require "sediment.core"
local declared = require "sediment.topic.declared"
local errors = require "sediment.base.errors"
local formats = require "sediment.command.options.formats"
local naming = require "sediment.command.keys.naming"
local text = require "sediment.command.terminal.text"

---@class sediment.cat_formats
---@field keys? sediment.format
---@field values? sediment.format
---@field wanted? string|function the stored key of --key, or a test of one
---@field buffer any holds the record that is being printed
---@field gap? string what the last value lacked
---@field warned table<string, true>
local Formats = {}
Formats.__index = Formats

--- Completes the command line with the formats that its topic declares. `produce` takes the output
--- of --json as bytes, so that uses a declaration only to find --key.
---@param store sediment.store
---@param given table
function Formats.inherit(store, given)
  if not given.json then return formats.inherit(store, given) end
  if given.key_format then return end
  local _, key_format = declared.find(store, given.topic)
  given.key = formats.encoder(key_format, "key", "usage")(given.key)
end

---@param store? sediment.store
---@param given table
---@return sediment.cat_formats? formats nil if the command line names none
function Formats.new(store, given)
  if not (given.key_format or given.value_format) then return nil end
  local self = setmetatable({ buffer = core.buffer(), warned = {} }, Formats)
  self.keys, self.values = formats.open(store, given, function(gap) self.gap = gap end)
  self.wanted = given.key and naming.wanted(self.keys, given.key)
  return self
end

---@param key? string
---@return boolean
function Formats:matches(key)
  local wanted = self.wanted
  if type(wanted) == "function" then return wanted(key) end
  return not wanted or key == wanted
end

-- Returns false for a record that must not be printed as if it were a tombstone.
local function convert(self, record)
  local p, offset = record.partition, record.offset
  self.gap = nil
  record.key = formats.key_text(self.keys, record.key, p, offset)
  record.value = formats.value_text(self.values, record.value, p, offset)
  local gap = self.gap
  if gap and not self.warned[gap] then
    self.warned[gap] = true
    text.complain("sediment cat", ("warning: partition %d, offset %.0f: %s"):format(p, offset, gap))
  end
  return record.value ~= nil or not gap
end

--- Prints a span as printer:write does.
---@param printer any
---@param buffer any
---@param span table
---@param to? integer
---@return any, any, any
function Formats:write(printer, buffer, span, to)
  for i = span.first, span.last do
    local r = buffer:record(i, span.topic, span.partition)
    if printer:status() == 0 or to and r.offset >= to then break end
    if self:matches(r.key) and convert(self, r) then
      self.buffer:clear()
      local _, failure, why = self.buffer:add(r.offset, r.key, r.value, r.timestamp, r.headers)
      if failure then errors.fail(why, failure) end
      local done, message, code = printer:write(io.stdout, self.buffer, 1, 1, span.partition)
      if not done then return nil, message, code end
    end
  end
  return true
end

return Formats
