-- Reads JSON text piece by piece, without decoding it. It keeps the sink's line up to date.
local core = require "sediment.core"

---@class sediment.json_stream
---@field source sediment.input
---@field sink sediment.sink
---@field buffer string
---@field at integer
---@field private width integer the members of the last object
local Stream = {}
Stream.__index = Stream

local LARGE_VALUE = 2 ^ 20
local SPACES = { [" "] = true, ["\t"] = true, ["\r"] = true, ["\n"] = true }

---@param source sediment.input
---@param sink sediment.sink
---@return sediment.json_stream
function Stream.new(source, sink)
  sink.line = 1
  return setmetatable({ source = source, sink = sink, buffer = "", at = 1, width = 0 }, Stream)
end

--- The read size doubles with an incomplete value, which keeps scanning it again linear.
---@return boolean more
function Stream:refill()
  local rest, limit = self.buffer:sub(self.at), self.sink.row_limit
  if #rest > limit then self.sink.reject("the object exceeds %d bytes", limit) end
  local chunk = self.source:read(math.max(1, math.min(#rest, limit - #rest)))
  self.buffer, self.at = rest .. (chunk or ""), 1
  return chunk ~= nil
end

--- Skips white space.
---@return string character empty at the end
function Stream:peek()
  while true do
    local c = self.buffer:sub(self.at, self.at)
    if c == "\n" then self.sink.line = self.sink.line + 1 end
    if SPACES[c] then
      self.at = self.at + 1
    elseif c ~= "" or not self:refill() then
      return c
    end
  end
end

---@param expected string
---@param at? integer in the buffer
function Stream:reject(expected, at)
  at = at or self.at
  local found = self.buffer:sub(at, at + 19):match "^[^\r\n]+"
  found = found and "'" .. found .. "'"
    or at > #self.buffer and "the end of the input"
    or "a line break"
  self.sink.reject("invalid JSON: expected %s, found %s", expected, found)
end

--- Skips the next character if it is this one.
---@param character string
---@return boolean
function Stream:accept(character)
  if self:peek() ~= character then return false end
  self.at = self.at + 1
  return true
end

-- ---- rows ----

--- Whether the object at the start of the text has its closing brace. It need not be valid.
---@param s string
---@return boolean
local function is_closed(s)
  return s:gsub("\\.", ""):gsub('"[^"]*"?', ""):find "^%b{}" ~= nil
end

--- Splits the next object, and stays before it.
---@return integer after, string[] names, string[] values, integer line_feeds
function Stream:split_object()
  while true do
    local after, names, values, line_feeds = core.json_split(self.buffer, self.at, self.width)
    if after then
      self.width = #values
      return after, names, values, line_feeds
    end
    local _, failed_at, expected = core.json_scan(self.buffer, self.at)
    -- A position past the end means that the text is incomplete.
    if failed_at <= #self.buffer or not self:refill() then self:reject(expected, failed_at) end
    -- Scanning is slow, so a large object is scanned again only once its end has arrived.
    while #self.buffer > LARGE_VALUE and not is_closed(self.buffer) do
      if not self:refill() then break end
    end
  end
end

--- Passes the next object to a row loop, and those that follow it in the buffer.
---@param loop any see csrc/lua/rows/json_rows.c
---@param needs_commas boolean between the objects
function Stream:take_objects(loop, needs_commas)
  local after = loop:take(self.buffer, self.at, needs_commas)
  if not after then
    self:split_object() -- It reads the rest of the object, or rejects it.
    after = loop:take(self.buffer, self.at, needs_commas)
  end
  self.at = after
end

--- Consumers print the tombstone that follows a deletion as null.
function Stream:skip_null()
  repeat
  until #self.buffer - self.at >= 3 or not self:refill()
  if not self.buffer:find("^null", self.at) then self:reject "an object" end
  self.at = self.at + 4
end

-- ---- documents ----

--- Returns the next value's text, or nil and stays before it if it is a large object or array.
---@return string?
function Stream:take_small_value()
  local is_container, has_more = self:peek():find "[[{]", true
  while true do
    local after, failed_at, expected = core.json_scan(self.buffer, self.at)
    local is_final = (after or failed_at) <= #self.buffer or not has_more -- A number may go on.
    if is_final and not after then self:reject(expected, failed_at) end
    if is_final then
      local text = self.buffer:sub(self.at, after - 1)
      self.at, self.sink.line = after, self.sink.line + select(2, text:gsub("\n", ""))
      return text
    end
    if is_container and #self.buffer - self.at > LARGE_VALUE then return nil end
    has_more = self:refill()
  end
end

--- Passes over the next array. `visit` must take each item from the stream.
---@param visit fun()
function Stream:each_item(visit)
  self:accept "["
  if self:accept "]" then return end
  repeat visit() until not self:accept ","
  if not self:accept "]" then self:reject "',' or ']'" end
end

--- Passes over the next object. `visit` must take each member's value from the stream.
---@param visit fun(name: string)
function Stream:each_member(visit)
  self:accept "{"
  if self:accept "}" then return end
  repeat
    if self:peek() ~= '"' then self:reject "a name in quotes" end
    local name = core.json_unquote(self:take_small_value()) or ""
    if not self:accept ":" then self:reject "':'" end
    visit(name)
  until not self:accept ","
  if not self:accept "}" then self:reject "',' or '}'" end
end

--- Passes over the next value, whatever its size is.
function Stream:skip_value()
  if self:take_small_value() then return end
  local function skip() self:skip_value() end
  if self:peek() == "[" then return self:each_item(skip) end
  self:each_member(skip)
end

return Stream
