-- --rows: the rows of a JSON document that has them in an array, as the responses of APIs do. The
-- document is streamed, so only each row must fit into memory.
local Stream = require "sediment.command.produce.json_stream"
local fields = require "sediment.command.produce.fields"

local document = {}

local DEPTH_MAX, PATHS_SHOWN = 16, 20
local SEVERAL = "the document has several arrays of objects; pass --rows with one of: %s"
local MISSING = "--rows: the document has no field '%s'"

---@param path string
---@param wanted? string
---@return boolean
local function is_same(path, wanted)
  return wanted ~= nil and fields.find({ path }, wanted) ~= nil
end

--- Calls `take` before each member of the next object, and of the objects in it. That function
--- returns true if it has taken the member's value from the stream.
---@param stream sediment.json_stream
---@param take fun(path: string): boolean?
---@param prefix? string
---@param depth? integer
local function walk(stream, take, prefix, depth)
  depth = depth or 1
  stream:each_member(function(name)
    local path = (prefix or "") .. name
    if take(path) then return end
    if stream:peek() ~= "{" or depth == DEPTH_MAX then return stream:skip_value() end
    walk(stream, take, path .. ".", depth + 1)
  end)
end

--- Takes the next value, which is an array.
---@param stream sediment.json_stream
---@return boolean has_objects whether its first item is an object
local function skip_array(stream)
  local first
  stream:each_item(function()
    first = first or stream:peek()
    stream:skip_value()
  end)
  return first == "{"
end

--- Reads the input's first value, and returns the path of the rows if that is a document with
--- rows. An object that has the key, or that another value follows, is itself a row.
---@param source sediment.input
---@param sink sediment.sink
---@param is_field_of_rows fun(name: string): boolean whether the table's rows have that field
---@return string? path
function document.find_rows(source, sink, is_field_of_rows)
  local stream, given = Stream.new(source, sink), sink.given
  if stream:peek() ~= "{" then return nil end
  local line, paths, is_row = sink.line, {}, false
  local first_key = fields.split({}, given.key)[1]
  walk(stream, function(path)
    is_row = is_row or is_same(path, given.key) or is_same(path, first_key)
    is_row = is_row or is_same(path, given.value)
    if stream:peek() ~= "[" then return false end
    if skip_array(stream) and #paths < PATHS_SHOWN then paths[#paths + 1] = path end
    return true
  end)
  if is_row or not paths[1] or stream:peek() ~= "" then return nil end
  if is_field_of_rows(paths[1]) or is_field_of_rows(paths[1]:match "^[^.]*") then return nil end
  sink.line = line
  if paths[2] then sink.reject(SEVERAL, table.concat(paths, ", ")) end
  return paths[1]
end

--- Passes over the whole document, and calls `take_row` before each object of the array.
---@param stream sediment.json_stream
---@param wanted string the array's path
---@param take_row fun()
function document.each_row(stream, wanted, take_row)
  local sink, is_found = stream.sink, false
  if stream:peek() ~= "{" then sink.reject "--rows needs a JSON document that is an object" end
  local line = sink.line
  walk(stream, function(path)
    if not is_same(path, wanted) then return false end
    if is_found then sink.reject("--rows: several fields are named '%s'", wanted) end
    if stream:peek() ~= "[" then sink.reject("--rows: field '%s' is not an array", path) end
    is_found = true
    stream:each_item(function()
      if stream:peek() ~= "{" then stream:reject "an object" end
      take_row()
    end)
    return true
  end)
  if stream:peek() ~= "" then
    sink.reject "--rows needs one JSON document, but another value follows it"
  end
  if is_found then return end
  sink.line = line
  sink.reject(MISSING, wanted)
end

return document
