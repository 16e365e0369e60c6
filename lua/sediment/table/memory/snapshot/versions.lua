-- What precedes a snapshot's schema (csrc/table/FORMAT.md): the topic's count of key removals, and
-- for a table of several partitions its home partitioning and its lists of versions.
local saved_versions = {}

local HEAD, REMOVALS = "versions ", "removals "

local UNBOUNDED = { all = math.huge, none = -math.huge }
local INTEGER = rawget(math, "type") and "%d" or "%.0f"

local function text_of(n)
  if n == math.huge then return "all" end
  if n == -math.huge then return "none" end
  return INTEGER:format(n)
end

local function number_of(text) return tonumber(text) or UNBOUNDED[text] end

---@param tbl table
---@return string
function saved_versions.encode(tbl)
  local removals = tbl.removals > 0 and REMOVALS .. text_of(tbl.removals) .. "\n" or ""
  if tbl.partitions == 1 then return removals end
  local home = tbl.home or { partitioner = "none", partitions = 0 }
  local lines = { ("%s %d "):format(home.partitioner, home.partitions) }
  lines[2] = text_of(tbl.forgotten_ms) .. "\n"
  for key, list in pairs(tbl.versions) do
    for _, v in ipairs(list) do
      lines[#lines + 1] = ("%d %s %s %d %d "):format(v.partition, text_of(v.offset),
        text_of(v.timestamp), v.value and 1 or 0, #key) .. key .. "\n"
    end
  end
  local text = table.concat(lines)
  return removals .. HEAD .. #text .. "\n" .. text
end

---@param sealed string
---@return integer
function saved_versions.removals(sealed)
  return tonumber(sealed:match("^" .. REMOVALS .. "(%d+)\n")) or 0
end

---@param sealed string
---@return string? text for `restore`
---@return string rest
function saved_versions.split(sealed)
  sealed = sealed:gsub("^" .. REMOVALS .. "%d+\n", "")
  local size, from = sealed:match("^" .. HEAD .. "(%d+)\n()")
  if not size then return nil, sealed end
  return sealed:sub(from, from + size - 1), sealed:sub(from + size)
end

---@param tbl table
---@param text string
---@param read_at number
function saved_versions.restore(tbl, text, read_at)
  local name, count, forgotten, at = text:match "^(%w+) (%d+) (%S+)\n()"
  tbl.home = name ~= "none" and { partitioner = name, partitions = tonumber(count) }
  tbl.forgotten_ms = number_of(forgotten)
  while at <= #text do
    local p, offset, timestamp, is_live, size, from =
      text:match("^(%d+) (%S+) (%S+) (%d) (%d+) ()", at)
    local key = text:sub(from, from + tonumber(size) - 1)
    local list = tbl.versions[key] or {}
    list[#list + 1] = {
      partition = tonumber(p), offset = tonumber(offset), timestamp = tonumber(timestamp),
      value = is_live == "1",
    }
    if is_live == "0" then tbl.kept_since[tonumber(p)] = read_at end
    tbl.versions[key], at = list, from + #key + 1
  end
end

return saved_versions
