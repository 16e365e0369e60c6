-- Saves in state_dir which cluster and which topic a shared table's file was read from
-- (csrc/table/FORMAT.md). The file is named by the cluster id, which is unknown while no broker is
-- reachable, and by the topic's name, which a later topic may have too.
local address = require "sediment.base.address"
local core = require "sediment.core"
local tasks = require "sediment.scheduler.tasks"

local saved_ids = {}

local function hash(text) return core.digest("", { { key = text } }, false) end

local function write_file(dir, name, text, scheduler)
  local task = scheduler:can_yield() and core.begin_note(dir, name, text)
  if not task then return core.write_note(dir, name, text) end
  tasks.finish(scheduler, task)
  return task:poll()
end

local function write(...)
  local done, message, code = write_file(...)
  -- Processes that write the same text at once can take each other's temporary file.
  if done or code == "not_found" then return true end
  return nil, message, code
end

-- ---- clusters ----

local CLUSTER_FORMAT = "sediment-cluster 1 %s %s\n"
local CLUSTER_PATTERN = "^sediment%-cluster 1 (%l+) ([^\n]+)\n$"

local function prefix_of(path)
  local brokers = {}
  for each in tostring(address.brokers(path)):lower():gmatch "[^,]+" do
    brokers[#brokers + 1] = each
  end
  table.sort(brokers)
  return "sediment.cluster-" .. hash(table.concat(brokers, ",")) .. "-"
end

local function read_cluster(dir, name)
  local kind, id = (core.read_note(dir, name) or ""):match(CLUSTER_PATTERN)
  return id, kind == "offline"
end

--- The cluster that an address stood for when the table was last complete.
---@param dir any the store in state_dir
---@param path string
---@param topic string
---@return string? id
function saved_ids.cluster_id(dir, path, topic)
  return (read_cluster(dir, prefix_of(path) .. hash(topic)))
end

---@param dir any
---@param path string
---@param topic string
---@param id string
---@param is_offline boolean
---@param scheduler sediment.scheduler
---@return true?, string?, string?
function saved_ids.save_cluster_id(dir, path, topic, id, is_offline, scheduler)
  local name = prefix_of(path) .. hash(topic)
  local known, was_offline = read_cluster(dir, name)
  is_offline = is_offline or was_offline
  if known == id and was_offline == is_offline then return true end
  local kind = is_offline and "offline" or "online"
  return write(dir, name, CLUSTER_FORMAT:format(kind, id), scheduler)
end

--- Whether any table of that address was saved with `offline`.
---@param dir any
---@param path string
---@return boolean
function saved_ids.has_offline_table(dir, path)
  local prefix = prefix_of(path)
  for _, name in ipairs(core.list_files(dir, "") or {}) do
    if name:sub(1, #prefix) == prefix and select(2, read_cluster(dir, name)) then return true end
  end
  return false
end

-- ---- topics ----

local BUILDS = 4 -- After a power failure, an offline table may return to an earlier build.

local function topic_file(file) return "sediment.topic-" .. hash(file) end

--- The id of the topic that a build of a table's file was read from, if that is known.
---@param dir any
---@param file string identifies the file
---@param build integer
---@return string?
function saved_ids.topic_id(dir, file, build)
  local text = core.read_note(dir, topic_file(file)) or ""
  return text:match(("\n%.0f (%%x+)\n"):format(build))
end

---@param dir any
---@param file string
---@param build integer
---@param id string
---@param scheduler sediment.scheduler
---@return true?, string?, string?
function saved_ids.save_topic_id(dir, file, build, id, scheduler)
  local name, lines = topic_file(file), { "sediment-topic 1", ("%.0f %s"):format(build, id) }
  for line in (core.read_note(dir, name) or ""):gmatch "\n(%d+ %x+)" do
    if #lines <= BUILDS then lines[#lines + 1] = line end
  end
  return write(dir, name, table.concat(lines, "\n") .. "\n", scheduler)
end

return saved_ids
