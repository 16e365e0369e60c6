-- For csv.c. An input has a byte each for the dialect, the row limit and the chunk size, then text.
package.path = "lua/?.lua;lua/?/init.lua"
local csv = require "sediment.csv"

local DELIMITERS, QUOTES = { ",", "\t", ";", " " }, { '"', "'", "\255", false }
local LINE_ENDS = { "\n", "\r\n", "\r" }

local function options_of(dialect, limit)
  return {
    delimiter = DELIMITERS[dialect % 4 + 1], quote = QUOTES[math.floor(dialect / 4) % 4 + 1],
    trim = dialect % 32 >= 16, stray_quotes = dialect % 64 >= 32, max_row_bytes = limit,
  }
end

-- The chunks grow slowly, since the reader parses an incomplete row again after each.
local function chunked(text, size)
  local at = 1
  return { read = function()
    if at > #text then return nil end
    local chunk = text:sub(at, at + size + math.floor(at / 64))
    at = at + #chunk
    return chunk
  end }
end

local function shown(row)
  local texts = {}
  for i, field in ipairs(row) do texts[i] = #field .. ":" .. field end
  return table.concat(texts, " ")
end

local function transcript(source, options)
  local lines, reader, message = {}, csv.reader(source, options)
  while reader do
    local row
    row, message = reader:read()
    if not row then break end
    lines[#lines + 1] = ("%d %s %q %q"):format(reader.line, reader.trimmed, reader.raw, shown(row))
  end
  return table.concat(lines, "\n") .. "\n" .. (message or "")
end

local function check_equal(expected, got)
  if expected ~= got then error(("expected %s\ngot %s"):format(expected, got), 2) end
end

-- The blank line hides a byte order mark or `sep=`, which counts only within the first chunk.
local function check_chunks(text, options, size)
  text = "\n" .. text
  check_equal(transcript(text, options), transcript(chunked(text, size), options))
end

local function written(field, quote)
  if field:find "^%w+$" then return field end
  return quote .. field:gsub(quote, quote .. quote) .. quote
end

local function check_round_trip(row, options, size)
  local texts = {}
  for i, field in ipairs(row) do texts[i] = written(field, options.quote) end
  local line = LINE_ENDS[size % 3 + 1] .. table.concat(texts, options.delimiter)
  local reader = assert(csv.reader(chunked(line .. line, size), options))
  for _ = 1, 2 do check_equal(shown(row), shown(assert(reader:read()))) end
  local extra, message = reader:read()
  assert(not (extra or message))
end

---@param input string
return function(input)
  local dialect, limit, size = input:byte(1, 3)
  if not size then return end
  local text, options, row = input:sub(4), options_of(dialect), {}
  transcript(text, { quote = options.quote }) -- Detecting the dialect must not raise an error.
  check_chunks(text, options_of(dialect, limit > 0 and limit or nil), size % 16)
  for field in (text .. "|"):gmatch "([^|]*)|" do row[#row + 1] = field end
  if options.quote then check_round_trip(row, options, size % 16) end
end
