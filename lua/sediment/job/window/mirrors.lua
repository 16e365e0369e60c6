-- How far the mirrors from clusters have filled a job's local inputs. A mirror copies one partition
-- after the other, and can be cut off, so an empty partition need not be idle.
local check = require "sediment.base.check"
local core = require "sediment.core"
local groups = require "sediment.local.groups"
local mirror_status = require "sediment.admin.monitoring.mirror_status"

local PATIENCE_MS = 60000
local WAITS = "the windows wait for mirror %s of topic '%s'; let it catch up, or retire it: " ..
  "stop it, and delete the group %s with `sediment groups --delete`"

---@class sediment.window.mirror
---@field group string
---@field topic string
---@field status sediment.mirror_status
---@field ends table<integer, { offset: integer }> of the topic after the last complete pass
---@field time number the topic has all records from before it

---@class sediment.window.mirrors
---@field run sediment.job.run
---@field waits table<string, { complete_ms: integer, since: number }> by topic and group
local Mirrors = {}
Mirrors.__index = Mirrors

---@param run sediment.job.run
---@return sediment.window.mirrors
function Mirrors.new(run) return setmetatable({ run = run, waits = {} }, Mirrors) end

-- Release 0.6.0 saved no `complete_ms`, and its mirror may have been retired long ago.
local function mirror_of(group, topic, commits)
  local status = commits and commits[0] and mirror_status.decode(commits[0].metadata)
  if not (status and status.complete_ms) then return nil end
  local is_current = status.lag == 0 and not status.error
  return {
    group = group, topic = topic, status = status, ends = status.complete_ms > 0 and commits or {},
    time = is_current and status.complete_ms or 0,
  }
end

--- Call it before reading the partitions that the result is to cover.
---@return sediment.window.mirror[]
function Mirrors:list()
  local run, list = self.run, {}
  local store = run.options.store
  if run.is_cluster or not core.peek_topic(store, "__sediment_mirrors") then return list end
  for name, group in pairs(groups.look(store)) do
    for _, topic in ipairs(run.script.reads) do
      list[#list + 1] = mirror_of(name, topic, group.topics[topic])
    end
  end
  return list
end

-- A single run is too short to wait, so it counts from the mirror's last success.
local function note_wait(self, mirror)
  local run, status, key = self.run, mirror.status, mirror.topic .. " " .. mirror.group
  local now, wait = core.now(run.options.store), self.waits[key]
  if not wait or wait.complete_ms ~= status.complete_ms then
    local since = run.options.follow and now or status.success_ms or 0
    wait = { complete_ms = status.complete_ms, since = since }
    self.waits[key] = wait
  end
  if now - wait.since < PATIENCE_MS then return end
  wait.since = math.huge
  run.notify(WAITS:format(check.shown(status.name), mirror.topic, check.shown(mirror.group)))
end

local function covers(mirror, record)
  if mirror.topic ~= record.topic then return record.due <= mirror.time end
  local commit = mirror.ends[record.partition]
  return commit ~= nil and record.offset < commit.offset
end

--- Returns a mirror that may yet deliver an older record than this one.
---@param list sediment.window.mirror[]
---@param record table from a queue of the merge
---@return sediment.window.mirror?
function Mirrors:find_awaited(list, record)
  for _, mirror in ipairs(list) do
    if not covers(mirror, record) then
      note_wait(self, mirror)
      return mirror
    end
  end
end

--- Whether the mirror cannot advance while this program blocks.
---@param mirror sediment.window.mirror
---@return boolean
function Mirrors.is_paused(mirror)
  for own in pairs(mirror_status.blocking) do
    local is_same_store = own.home == mirror.status.home
    if is_same_store and own.group == mirror.group and own.topic == mirror.topic then
      return true
    end
  end
  return mirror.status.state == "stopped"
end

--- Returns the time until which the inputs are complete, or nil if that is before `needed`.
---@param needed number
---@param now number
---@return number?
function Mirrors:complete_until(needed, now)
  local time = now
  for _, mirror in ipairs(self:list()) do
    if mirror.time < needed then note_wait(self, mirror) end
    time = math.min(time, mirror.time)
  end
  return time >= needed and time or nil
end

return Mirrors
