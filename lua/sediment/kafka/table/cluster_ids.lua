-- Remembers in state_dir which cluster an address stood for when a shared table was last complete.
-- A table's file is named by the cluster id, which is unknown while no broker is reachable.
local address = require "sediment.base.address"
local core = require "sediment.core"
local tasks = require "sediment.scheduler.tasks"

local identity = {}

local FORMAT, PATTERN = "sediment-cluster 1 %s %s\n", "^sediment%-cluster 1 (%l+) ([^\n]+)\n$"

local function hash(text) return core.digest("", { { key = text } }, false) end

local function prefix_of(path)
  local brokers = {}
  for each in tostring(address.brokers(path)):lower():gmatch "[^,]+" do
    brokers[#brokers + 1] = each
  end
  table.sort(brokers)
  return "sediment.cluster-" .. hash(table.concat(brokers, ",")) .. "-"
end

local function read(dir, name)
  local kind, id = (core.read_note(dir, name) or ""):match(PATTERN)
  return id, kind == "offline"
end

---@param dir any the store in state_dir
---@param path string
---@param topic string
---@return string? id
---@return boolean is_offline whether the table was ever opened with `offline`
function identity.recall(dir, path, topic) return read(dir, prefix_of(path) .. hash(topic)) end

---@param dir any
---@param path string
---@param topic string
---@param id string
---@param is_offline boolean
---@param scheduler? sediment.scheduler
---@return true?, string?, string?
function identity.remember(dir, path, topic, id, is_offline, scheduler)
  local name = prefix_of(path) .. hash(topic)
  local known, was_offline = read(dir, name)
  is_offline = is_offline or was_offline
  if known == id and was_offline == is_offline then return true end
  local kind = is_offline and "offline" or "online"
  local text = FORMAT:format(kind, id)
  local task = scheduler and scheduler:can_yield() and core.begin_note(dir, name, text)
  local done, message, code
  if scheduler and task then
    tasks.finish(scheduler, task)
    done, message, code = task:poll()
  else
    done, message, code = core.write_note(dir, name, text)
  end
  -- Processes that write the same text at once can take each other's temporary file.
  if done or code == "not_found" then return true end
  return nil, message, code
end

--- Whether any table of that address was saved with `offline`.
---@param dir any
---@param path string
---@return boolean
function identity.has_offline_table(dir, path)
  local prefix = prefix_of(path)
  for _, name in ipairs(core.list_files(dir, "") or {}) do
    if name:sub(1, #prefix) == prefix and select(2, read(dir, name)) then return true end
  end
  return false
end

return identity
