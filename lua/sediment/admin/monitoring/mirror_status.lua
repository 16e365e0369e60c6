-- The status of a mirror, which it keeps as the metadata of a group's commits in a local store.
-- mirror/FORMAT.md specifies the text.
local core = require "sediment.core"
local status_text = require "sediment.metadata.status_text"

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
---@field complete_ms? integer in the target of a cluster: when the last complete pass began, or 0.
--- The commits are then the log ends after that pass. Since release 0.7.0
---@field error? string why it is retrying or has failed
---@field source_id? string empty without one; absent before release 0.4.0
---@field home? string the machine and directory in which it was written; since release 0.4.0
---@field warnings? string[] absent without any

local LAYOUT = {
  mark = mirror_status.MARK, omitted = "see the mirror's log",
  texts = { "name", "role", "peer", "state", "error", "source_id", "home" },
  numbers = {
    "records", "errors", "lost", "rejected", "lag", "oldest_ms", "success_ms", "complete_ms",
  },
}

--- The `peer` of each mirror that works only while this program calls it.
mirror_status.blocking = {} ---@type table<string, true>

--- This program's mirrors from clusters, which have no status before their first step. Each has a
--- function(mirror, store, topic), which returns whether the mirror writes that topic.
mirror_status.started = setmetatable({}, { __mode = "k" }) ---@type table<table, function>

---@param path string of the other store
---@param topic string
---@return string
function mirror_status.peer(path, topic) return status_text.shorten(path .. " " .. topic) end

--- The name of the lock that a running mirror holds in a local target.
---@param topic string of the target
---@param source_id? string
---@return string
function mirror_status.target_lock(topic, source_id)
  return "\0mirror to " .. topic .. "/" .. (source_id or "")
end

local host ---@type string?

local function read_host_name()
  local file = io.open "/proc/sys/kernel/hostname"
  if not file then return "" end
  local name = file:read "*l"
  file:close()
  return name or ""
end

--- A digest that differs in a backup or a clone of the store, unless that takes its place.
---@param path string of the store
---@return string
function mirror_status.home(path)
  host = host or read_host_name()
  return core.digest("", { { key = host, value = path } })
end

---@param status sediment.mirror_status
---@return string
function mirror_status.encode(status) return status_text.encode(LAYOUT, status) end

--- Returns nil for metadata that is not a status.
---@param metadata? string
---@return sediment.mirror_status?
function mirror_status.decode(metadata)
  local counts = { records = 0, errors = 0, lost = 0, rejected = 0 }
  local status = status_text.decode(LAYOUT, metadata, counts)
  if not status then return nil end
  if status.name and status.role and status.peer then return status end
end

return mirror_status
