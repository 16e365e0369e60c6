-- The status of a mirror, which it keeps as the metadata of a group's commits in a local store.
-- docs/format.md specifies the text.
local core = require "sediment.core"
local unicode = require "sediment.base.unicode"

local mirror_status = {}

--- The metadata of all partitions but the first, which has the status.
mirror_status.MARK = "mirror 1"

---@class sediment.mirror_status
---@field name string of the mirror
---@field role "source"|"target" of this store. In the source, the commits are the mirror's position
---@field peer string the other store and topic
---@field state "running"|"retrying"|"failed"|"stopped"
---@field records integer mirrored so far
---@field errors integer
---@field lost integer offsets that the source deleted before they were mirrored
---@field rejected integer records that went to the dead-letter topic
---@field lag? integer offsets, when the status was written
---@field oldest_ms? integer the timestamp of the oldest unsent record, at that time
---@field success_ms? integer when the mirror last made progress, or found nothing to do
---@field error? string why it is retrying or has failed
---@field source_id? string empty without one; absent before release 0.4.0
---@field home? string the machine and directory in which it was written; since release 0.4.0
---@field warnings? string[] absent without any

local TEXTS = { "name", "role", "peer", "state", "error", "source_id", "home" }
local NUMBERS = { "records", "errors", "lost", "rejected", "lag", "oldest_ms", "success_ms" }
local METADATA_MAX = 4096
local TEXT_MAX = 400 -- Escaping can triple it.
local OMITTED = "see the mirror's log"

local function escape(text)
  return (text:gsub("[^!-$&-~]", function(c) return ("%%%02X"):format(c:byte()) end))
end

local function unescape(text)
  return (text:gsub("%%(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end))
end

---@param text string
---@return string
function mirror_status.shorten(text) return unicode.abbreviate(text, TEXT_MAX) end

---@param path string of the other store
---@param topic string
---@return string
function mirror_status.peer(path, topic) return mirror_status.shorten(path .. " " .. topic) end

local host ---@type string?

--- A digest that differs in a backup or a clone of the store, unless that takes its place.
---@param path string of the store
---@return string
function mirror_status.home(path)
  local file = not host and io.open "/proc/sys/kernel/hostname"
  host = host or file and file:read "*l" or ""
  if file then file:close() end
  return core.digest("", { { key = host, value = path } })
end

---@param status sediment.mirror_status
---@return string
function mirror_status.encode(status)
  local words = { mirror_status.MARK }
  for _, name in ipairs(TEXTS) do
    local text = status[name]
    if text then words[#words + 1] = name .. "=" .. escape(mirror_status.shorten(text)) end
  end
  for _, name in ipairs(NUMBERS) do
    if status[name] then words[#words + 1] = ("%s=%.0f"):format(name, status[name]) end
  end
  local text, warnings = table.concat(words, " "), status.warnings or {}
  for i, warning in ipairs(warnings) do
    local word = " warning=" .. escape(mirror_status.shorten(warning))
    local room = METADATA_MAX - #text - (#warnings - i) * #" warning="
    text = text .. (#word <= room and word or " warning=")
  end
  return text
end

--- Returns nil for metadata that is not a status.
---@param metadata? string
---@return sediment.mirror_status?
function mirror_status.decode(metadata)
  if not (metadata and metadata:find("^" .. mirror_status.MARK .. " ")) then return nil end
  local fields, status = {}, { records = 0, errors = 0, lost = 0, rejected = 0 }
  for name, value in metadata:gmatch "([a-z_]+)=([!-~]*)" do fields[name] = value end
  for _, name in ipairs(TEXTS) do status[name] = fields[name] and unescape(fields[name]) end
  for _, name in ipairs(NUMBERS) do
    status[name] = tonumber((fields[name] or ""):match "^%d+$" or "") or status[name]
  end
  for warning in metadata:gmatch " warning=([!-~]*)" do
    status.warnings = status.warnings or {}
    table.insert(status.warnings, warning == "" and OMITTED or unescape(warning))
  end
  return status.name and status.role and status.peer and status.state and status or nil
end

return mirror_status
