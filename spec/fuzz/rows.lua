-- For rows.c. An input has a byte each for the format and its key, other options and the chunk
-- size, then text.
package.path = "lua/?.lua;lua/?/init.lua"
local KnownTypes = require "sediment.command.load.known_types"
local Rows = require "sediment.command.load.rows"
local Source = require "sediment.command.produce.source"
local Spool = require "sediment.command.store.spool"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local read_lines = require "sediment.command.produce.lines"
local tuple = require "sediment.format.tuple"

local FORMATS, KEYS = { "csv", "tsv", "json" }, { "a", "a,b", "b.c", false }
local OPTIONS = {
  { null = { "NA", '"x"' } }, { numbers = "a" }, { booleans = "b" }, { decimal_mark = "," },
  { value = "b" }, { columns = "a,b,c" }, { skip_last = 1 }, { no_trim = true },
}
local DOUBTS = { "total", "shifted", "multiline", "cut-off", "key" }
local PIPE = { setvbuf = function() end, seek = function() end }

local function nothing() end

local function check_equal(expected, got)
  if expected ~= got then error(("expected %s\ngot %s"):format(expected, got), 2) end
end

-- The first chunk shows the encoding. The others grow, since an incomplete row is read again.
local function source_of(text, size)
  local source, at = Source.new(PIPE, nil, nothing), 1
  source.chunks, source.size = Spool.new(), #text
  while at <= #text do
    local chunk = text:sub(at, at + math.max(size, 4 - at) + math.floor(at / 64))
    source.chunks:add(chunk)
    at = at + #chunk
  end
  source:rewind()
  return source
end

local function command_line(kind, flags)
  local given = { topic = "t", is_saved = {}, accept = DOUBTS, last_wins = true }
  given.format, given.key = FORMATS[kind % 3 + 1], KEYS[math.floor(kind / 3) % 4 + 1] or nil
  given.row_numbers, given.declared_format = not given.key, "json"
  for i, option in ipairs(OPTIONS) do
    local name, value = next(option)
    local applies = given.format ~= "json" or name == "value"
    if applies and math.floor(flags / 2 ^ (i - 1)) % 2 == 1 then given[name] = value end
  end
  return given
end

-- Without --value, the parts of a key are members of its row.
local function check_tuple(key, value)
  local members = core.json_object(value)
  if not (members.a and members.b) then return end
  check_equal(tuple.bytes(("[%s,%s]"):format(members.a, members.b)), key)
end

-- Returns the rows as text, after it has compared their keys with a set in Lua.
local function checked(rows)
  local lines, last_rows, repeats = {}, {}, 0
  for key, value, row in rows.spool:entries() do
    assert(rows.given.value or core.json_object(value) and core.is_utf8(value), value)
    if rows.first_tuple and not rows.given.value then check_tuple(key, value) end
    if last_rows[key] then
      assert(rows.target:is_replaced(last_rows[key]))
      repeats = repeats + 1
    end
    last_rows[key], lines[row] = row, ("%q %q"):format(key, value)
  end
  for _, row in pairs(last_rows) do assert(not rows.target:is_replaced(row)) end
  check_equal(repeats, rows.repeats)
  check_equal(#lines, rows.count)

  for key in pairs(last_rows) do rows.keys:add(key) end
  rows.keys:add ""
  check_equal(1, (rows.target:find_missing(Spool.new().lists)))
  return table.concat(lines, "\n") .. table.concat(rows.notes, "\n")
end

local function load(given, source)
  local known = KnownTypes.new({}, nil, true)
  local rows, problem = errors.catch(Rows.read, given, source, known, nothing)
  if rows then return checked(rows) end
  -- A column that the survey has typed converts.
  local is_misfit = problem:find "^stdin, line %d+: column '%w+': '%w+' is not "
  assert(not is_misfit or given.numbers or given.booleans, problem)
  return (problem:gsub(", found .*", "")) -- It quotes only the text that has arrived.
end

local function produce_lines(source, delimiter)
  local records = {}
  local sink = {
    given = { key_delimiter = delimiter }, count = 0, row_limit = 2 ^ 24, warn = nothing,
    reject = Rows.reject,
  }
  local function write(key, value)
    records[#records + 1] = key and key .. delimiter .. value or value
  end
  sink.target = core.appender { write = write }
  local _, problem = errors.catch(read_lines, source, sink)
  return not problem and table.concat(records, "\n")
end

local function check_lines(text, size)
  if text:find "[\r\239]" then return end -- Those are line breaks or byte order marks.
  local source, expected = source_of(text, size), {}
  for line in text:gmatch "[^\n]+" do
    if line:find "[^ \t]" then expected[#expected + 1] = line end
  end
  local got = produce_lines(source, size % 2 == 0 and ",a" or nil)
  if got and not source.encoding then check_equal(table.concat(expected, "\n"), got) end
end

---@param input string
return function(input)
  local kind, flags, size = input:byte(1, 3)
  if not size then return end
  local text = input:sub(4)
  local whole, chunked = source_of(text, #text), source_of(text, size % 16)
  local expected = load(command_line(kind, flags), whole)
  local got = load(command_line(kind, flags), chunked)
  if not whole.encoding then check_equal(expected, got) end
  check_lines(text, size % 16)
  core.iso_time(text)
end
