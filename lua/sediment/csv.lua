-- A streaming reader for RFC 4180 CSV and the dialects that spreadsheets save.
local csv = {}

local CHUNK, SAMPLE_LINES, MAX_ROW_BYTES = 64 * 1024, 20, 16 * 1024 * 1024
local MAX_FIELDS = 100000
local CR, LF = 13, 10

---@class sediment.csv_options
---@field delimiter? string one byte; by default a comma, semicolon or tab is detected
---@field quote? string|false one byte, or false if no field is quoted; default '"'
---@field stray_quotes? boolean a field is quoted only if its closing quote ends it, as in TSV
---@field trim? boolean remove the spaces around unquoted fields
---@field max_row_bytes? integer bounds the memory that an unclosed quote can take; default 16 MiB

---@class sediment.csv_reader
---@field delimiter string
---@field line integer the line on which the last row began
---@field problem? string why the last read failed, without the line
---@field raw string the text of the last row
---@field trimmed boolean whether `trim` removed spaces from the last row
---@field read_size integer the fewest bytes to request from the file; internal
---@field package quote string|false
---@field package file? file* nil once the buffer holds the rest of the input
---@field package buffer string
---@field package position integer
---@field package next_line integer
---@field package options sediment.csv_options
---@field package field_end string pattern
local Reader = {}
Reader.__index = Reader

---@param text string
---@param pattern string
---@return integer
local function count(text, pattern) return (select(2, text:gsub(pattern, ""))) end

--- Picks the delimiter that gives the most lines the same width, so that neither a title nor
--- decimal commas decide.
---@param sample string
---@param quote string|false
---@return string
local function detect_delimiter(sample, quote)
  local unquoted = quote and sample:gsub("%b" .. quote .. quote, "") or sample
  local best, best_lines, best_width = ",", 0, 0
  -- Prose has commas, but rarely tabs, so those win a tie unless they only pad other fields.
  local has_tabs = unquoted:find "[^%s,;]\t[^%s,;]"
  for _, delimiter in ipairs { "\t", ";", "," } do
    local widths, next_line = {}, unquoted:gmatch "[^\r\n]+"
    for _ = 1, SAMPLE_LINES do
      local width = count(next_line() or "", delimiter)
      local lines = (widths[width] or 0) + 1
      widths[width] = lines
      local wins_tie = width > best_width and not (has_tabs and best == "\t" and lines > 1)
      if width > 0 and (lines > best_lines or lines == best_lines and wins_tie) then
        best, best_lines, best_width = delimiter, lines, width
      end
    end
  end
  return best
end

--- The read size doubles with an incomplete row, which keeps parsing it again linear.
---@param self sediment.csv_reader
---@return string? problem
local function refill(self)
  local rest = self.buffer:sub(self.position)
  local chunk, problem = self.file:read(math.max(self.read_size, #rest))
  if problem then return problem end
  self.buffer, self.position = rest .. (chunk or ""), 1
  if not chunk then self.file = nil end
end

---@param self sediment.csv_reader
---@param first integer the position of the opening quote
---@param padding string
---@return string|false|nil field nil if its closing quote is missing; false if the quote is text
---@return integer stop the position after the field
local function parse_quoted(self, first, padding)
  local buffer, quote = self.buffer, self.quote --[[@as string]]
  local last = buffer:find(quote, first + 1, true)
  while last and buffer:byte(last + 1) == quote:byte() do
    last = buffer:find(quote, last + 2, true)
  end
  local stop = last and buffer:match(padding, last + 1) or #buffer + 1
  if self.options.stray_quotes then
    local too_long = stop - self.position > (self.options.max_row_bytes or MAX_ROW_BYTES)
    local continues = stop <= #buffer and not buffer:sub(stop, stop):find(self.field_end)
    if too_long or continues or not (last or self.file) then return false, stop end
  end
  if not last then return nil, stop end
  local field = buffer:sub(first + 1, last - 1)
  if not field:find(quote, 1, true) then return field, stop end
  local literal = quote:gsub("%p", "%%%0")
  return field:gsub("(" .. literal .. ")" .. literal, "%1"), stop
end

---@param self sediment.csv_reader
---@param from integer
---@return string? field nil if its closing quote is missing
---@return integer stop the position after the field
local function parse_field(self, from)
  local buffer = self.buffer
  local is_exact = self.delimiter == " " or self.options.stray_quotes and not self.options.trim
  local padding = is_exact and "^()" or "^ *()"
  local first = buffer:match(padding, from)
  if buffer:sub(first, first) == self.quote then
    local field, stop = parse_quoted(self, first, padding)
    if field ~= false then return field, stop end
  end
  local stop = buffer:find(self.field_end, from) or #buffer + 1
  if not self.options.trim then return buffer:sub(from, stop - 1), stop end
  local field = buffer:sub(first, stop - 1):match "^.*[^ ]" or ""
  self.trimmed = self.trimmed or #field < stop - from
  return field, stop
end

---@param self sediment.csv_reader
---@return string[] fields
---@return integer stop the position of the row's last byte, or past the buffer
---@return string? problem
local function parse_row(self)
  local fields, stop, delimiter = {}, self.position - 1, self.delimiter:byte()
  local field, byte
  repeat
    if fields[MAX_FIELDS] then
      return fields, stop, ("the row has over %d fields"):format(MAX_FIELDS)
    end
    field, stop = parse_field(self, stop + 1)
    if not field then return fields, stop, ("field %d has no closing quote"):format(#fields + 1) end
    fields[#fields + 1], byte = field, self.buffer:byte(stop)
  until byte ~= delimiter
  if byte == CR and self.buffer:byte(stop + 1) == LF then return fields, stop + 1 end
  if byte == CR or byte == LF or not byte then return fields, stop end
  return fields, stop, ("field %d has text after its closing quote"):format(#fields)
end

--- Returns the next row, or nil at the end. Blank lines are skipped.
---@return string[]? fields
---@return string? message for malformed input or a failed read
function Reader:read()
  local limit = self.options.max_row_bytes or MAX_ROW_BYTES
  while self.file or self.position <= #self.buffer do
    self.trimmed = false
    local fields, stop, problem = parse_row(self)
    self.line = self.next_line
    if stop - self.position > limit then
      problem = ("the row exceeds %d bytes; a closing quote may be missing"):format(limit)
    elseif self.file and stop >= #self.buffer and self.buffer:byte(stop) ~= LF then
      problem = refill(self)
    elseif not problem then
      local raw = self.buffer:sub(self.position, stop)
      local is_quoted = self.quote and raw:find(self.quote, 1, true)
      local lines = is_quoted and count(raw:gsub("\r\n", "\n"), "[\r\n]") or 1
      self.position, self.next_line, self.raw = stop + 1, self.line + lines, raw
      if #fields > 1 or raw:find "%S" then return fields end
    end
    self.problem = problem
    if problem then return nil, ("line %d: %s"):format(self.line, problem) end
  end
  return nil
end

---@param source string|file* the text, or an open file that the caller closes
---@param options? sediment.csv_options
---@return sediment.csv_reader? reader
---@return string? message
function csv.reader(source, options)
  options = options or {}
  if options.delimiter and not options.delimiter:find '^[^"\r\n]$' then
    error("delimiter must be one byte other than a quote or a line break", 2)
  end
  local quote = options.quote == nil and '"' or options.quote or false
  if quote and (not tostring(quote):find "^[^%w%s%z]$" or quote == options.delimiter) then
    error("quote must be false, or one punctuation character other than the delimiter", 2)
  end
  local self = setmetatable({ buffer = "", position = 1, line = 0, next_line = 1 }, Reader)
  self.read_size = CHUNK
  if type(source) == "string" then self.buffer = source else self.file = source end
  local problem = self.file and refill(self)
  if problem then return nil, problem end
  if self.buffer:find "^\255\254" or self.buffer:find "^\254\255" then
    return nil, "the file is encoded as UTF-16; save it as UTF-8"
  end
  if self.buffer:find "^\239\187\191" then self.position = 4 end
  local declared, after = self.buffer:match('^sep=([^"\r\n])%f[\r\n]\r?\n?()', self.position)
  if declared then self.position, self.next_line = after, 2 end
  self.options, self.quote, self.raw = options, quote, ""
  self.delimiter = options.delimiter or declared
    or detect_delimiter(self.buffer:sub(1, CHUNK), quote)
  self.field_end = "[\r\n" .. self.delimiter:gsub("%p", "%%%0") .. "]"
  return self
end

return csv
