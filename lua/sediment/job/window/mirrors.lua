-- How far the mirrors from clusters have filled a job's local inputs. A mirror copies one partition
-- after the other, and can be cut off, so an empty partition need not be idle.
local core = require "sediment.core"
local groups = require "sediment.local.groups"
local mirror_status = require "sediment.admin.monitoring.mirror_status"

local mirrors = {}

local PATIENCE_MS = 60000
local WAITS = "the windows wait for mirror '%s' of topic '%s'; let it catch up, or retire it: " ..
  "stop it, and delete the group '%s.status' with `sediment groups --delete`"

---@class sediment.window.mirror: sediment.mirror_status
---@field topic string
---@field ends table<integer, { offset: integer }> of the topic after the last complete pass
---@field time number the topic has all records from before it

-- Release 0.6.0 saved no `complete_ms`, and its mirror may have been retired long ago.
local function add(list, topic, commits)
  local mirror = commits[0] and mirror_status.decode(commits[0].metadata) ---@type table?
  if not (mirror and mirror.complete_ms) then return end
  mirror.topic, mirror.ends = topic, mirror.complete_ms > 0 and commits or {}
  mirror.time = mirror.lag == 0 and not mirror.error and mirror.complete_ms or 0
  local id = topic .. "/" .. (mirror.source_id or "") -- A renamed mirror continues that progress.
  if not list[id] or list[id].complete_ms < mirror.complete_ms then list[id] = mirror end
end

--- Call it before reading the partitions that the result is to cover.
---@type fun(run: sediment.job.run): table<string, sediment.window.mirror>
function mirrors.list_all(run)
  local store, list = run.options.store, {}
  if run.is_cluster then return list end
  for _, group in pairs(groups.look(store, nil, ".status")) do
    for _, topic in ipairs(run.script.reads) do add(list, topic, group.topics[topic] or {}) end
  end
  return list
end

--- The same, but it is empty until a mirror into this store has reached its source.
---@type fun(run: sediment.job.run): table<string, sediment.window.mirror>
function mirrors.list(run)
  if run.is_cluster then return {} end
  if not core.peek_topic(run.options.store, "__sediment_mirrors") then return {} end
  return mirrors.list_all(run)
end

-- A single run is too short to wait, so it counts the time before its start. It names a finished
-- copy that holds back a record at once, since nothing may run that copy again.
local function note_wait(run, key, mirror, record)
  local waits, now = run.windows.mirror_waits, core.now(run.options.store)
  if not waits[key] or waits[key].complete_ms ~= mirror.complete_ms then
    local since = run.options.follow and now or math.max(mirror.success_ms or 0, record.due)
    if not run.options.follow and record.topic and mirror.state == "stopped" then since = 0 end
    waits[key] = { complete_ms = mirror.complete_ms, since = since }
  end
  if now - waits[key].since < PATIENCE_MS then return end
  waits[key].since = math.huge
  run.notify(WAITS:format(mirror.name, mirror.topic, mirror.name))
end

local function covers(mirror, record)
  if mirror.topic ~= record.topic then return record.due <= mirror.time end
  local commit = mirror.ends[record.partition]
  return commit ~= nil and record.offset < commit.offset
end

--- Returns a mirror that may yet precede a record of the merge, or the time `{ due = ms }`.
---@type fun(run: sediment.job.run, list: table, record: table): sediment.window.mirror?
function mirrors.find_awaited(run, list, record)
  local awaited
  for key, mirror in pairs(list) do
    if not covers(mirror, record) then
      note_wait(run, key, mirror, record)
      awaited = awaited or mirror
    end
  end
  return awaited
end

return mirrors
