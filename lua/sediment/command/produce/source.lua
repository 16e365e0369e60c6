-- The input of `produce` as a stream of UTF-8, from a file or from a pipe that may pause.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local unicode = require "sediment.base.unicode"

---@class sediment.input
---@field file file*
---@field bytes integer read so far
---@field size? integer of a regular file
---@field on_read fun() called before each read, also while the input is idle
---@field held string bytes that cannot be decoded yet
---@field peeked? string what the next read returns
---@field started? boolean
---@field partial_mark string the start of a line that may turn out to be a byte order mark
---@field last_byte string of the text so far; a line break before the first
---@field ended? boolean
---@field high? integer in UTF-16, the position of the high byte in each pair: 0 or 1
local Source = {}
Source.__index = Source

local IDLE_MS, MARK = 100, "\239\187\191"
local NAME_FORMAT = ", and pass --format if it is CSV, TSV or JSON" -- A pipe has no extension.
local SIGNATURES = {
  ["^\31\139"] = "compressed with gzip; pipe it through zcat" .. NAME_FORMAT,
  ["^\40\181\47\253"] = "compressed with zstd; pipe it through zstdcat" .. NAME_FORMAT,
  ["^PK\3\4"] = "a ZIP archive or a spreadsheet; save it as CSV",
  ["^\208\207\17\224"] = "an Excel workbook; save it as CSV",
  ["^\255\254%z%z"] = "encoded as UTF-32; save it as UTF-8",
  ["^%z%z\254\255"] = "encoded as UTF-32; save it as UTF-8",
}

---@param file file*
---@param on_read fun()
---@return sediment.input
function Source.new(file, on_read)
  local size = file ~= io.stdin and file:setvbuf "no" and file:seek "end" or 0
  if size > 0 then file:seek "set" end
  local self = { file = file, bytes = 0, on_read = on_read, held = "", partial_mark = "" }
  self.size, self.last_byte = size > 0 and size or nil, "\n"
  return setmetatable(self, Source)
end

---@param self sediment.input
---@param head string
local function detect(self, head)
  for signature, what in pairs(SIGNATURES) do
    if head:find(signature) then errors.fail("unsupported", "the input is %s", what) end
  end
  if head:find "^\255\254" or head:find "^%Z%z%Z%z" then self.high = 1 end
  if head:find "^\254\255" or head:find "^%z%Z%z%Z" then self.high = 0 end
end

--- Concatenated files have a byte order mark at the start of later lines too.
---@param self sediment.input
---@param text string
---@return string
local function without_marks(self, text)
  local before = self.last_byte == "\n" and "\n" or " "
  if self.partial_mark ~= "" then text = self.partial_mark .. text end
  if text:find(MARK, 1, true) then text = (before .. text):gsub("\n" .. MARK, "\n"):sub(2) end
  self.partial_mark = not self.ended and (before .. text:sub(-3)):match "\n(\239\187?)$" or ""
  if self.partial_mark ~= "" then text = text:sub(1, -1 - #self.partial_mark) end
  if text ~= "" then self.last_byte = text:sub(-1) end
  return text
end

---@param self sediment.input
---@param bytes string
---@return string
local function from_utf16(self, bytes)
  local units = {}
  for i = 1, #bytes - 1, 2 do
    units[#units + 1] = bytes:byte(i + self.high) * 256 + bytes:byte(i + 1 - self.high)
  end
  local last = units[#units] or 0
  if last >= 0xD800 and last < 0xDC00 then units[#units] = nil end
  self.held = bytes:sub(2 * #units + 1)
  local converted = unicode.from_utf16(units)
  if not converted or self.ended and self.held ~= "" then
    errors.fail("corrupt", "the input starts as UTF-16 but is not valid UTF-16")
  end
  return converted or ""
end

---@param self sediment.input
---@return string text empty if the input is idle or has ended
local function poll(self)
  self.on_read()
  local chunk = errors.must(core.read_available(self.file, IDLE_MS))
  local bytes = self.held == "" and chunk or (self.held .. (chunk or ""))
  self.ended, self.bytes, self.held = not chunk, self.bytes + #(chunk or ""), ""
  if not self.started then
    if chunk and #bytes < 4 and not bytes:find "\n" then
      self.held = bytes
      return ""
    end
    self.started = true
    detect(self, bytes)
  end
  return without_marks(self, self.high and from_utf16(self, bytes) or bytes)
end

--- Returns `size` bytes or more, or fewer if they do not arrive promptly; nil at the end.
---@param size integer
---@return string?
function Source:read(size)
  local parts, deadline = { self.peeked }, nil
  if self.peeked then size, self.peeked = 0, nil end
  while not self.ended and size > 0 and not (deadline and core.monotonic_ms() >= deadline) do
    local part = poll(self)
    if part ~= "" then
      parts[#parts + 1], size = part, size - #part
      deadline = deadline or not self.size and core.monotonic_ms() + IDLE_MS
    end
  end
  return parts[2] and table.concat(parts) or parts[1]
end

--- Returns what `read` would, and leaves it to the next read.
---@param size integer
---@return string
function Source:peek(size)
  self.peeked = self:read(size)
  return self.peeked or ""
end

--- Call it at the end of the input.
---@return boolean
function Source:has_final_line_break() return self.last_byte == "\n" or self.last_byte == "\r" end

return Source
