-- Applies what a command has appended to the shared tables that exist. A program that only calls
-- `get` would otherwise keep serving the old values.
local Scheduler = require "sediment.scheduler"
local call = require "sediment.admin.call"
local check = require "sediment.base.check"
local core = require "sediment.core"
local steps = require "sediment.table.shared.steps"
local text = require "sediment.command.text"

local shared_tables = {}

local must = call.must
-- On a busy machine, a lock's holder can seem suspended for a moment.
local LOCKED_MS, RETRY_MS = 2000, 10

--- The file of a topic's table, if it has one. It may be in the middle of a rebuild.
---@param store sediment.store
---@param name string
---@return any map
---@return sediment.topic? topic the local one that owns the file
local function existing_map(store, name)
  local find = call.is_local(store) and core.peek_topic
    or require("sediment.kafka.table.snapshots").find_stand_in
  local topic = find(store, name)
  local map = topic and core.map_open(topic)
  if not map or map:count() or map:position(0, true) then return map, topic end
  map:close()
end

--- As store:kv, but an existing table is not converted, since its programs have chosen its kind.
---@param store sediment.store
---@param name string
---@return sediment.table
function shared_tables.open_kv(store, name)
  local map = existing_map(store, name)
  if map then map:close() end
  return must(store:kv(name, { ordered = not map }))
end

---@param store sediment.store
---@param name string
local function update_local(store, name)
  local map, topic = existing_map(store, name)
  if not map then return end
  local state = {
    name = name, topic = topic, map = map, scheduler = Scheduler.blocking, life = core.life(store),
  }
  local done, message, code = steps.update(state, true)
  while code == "locked" and map:stalled_ms() < LOCKED_MS do
    core.sleep_ms(RETRY_MS)
    done, message, code = steps.update(state, true)
  end
  map:close()
  must(done, message, code)
end

---@param store sediment.store
---@param name string
local function update_cluster(store, name)
  local map = existing_map(store, name)
  if not map then return end
  map:close()
  while store:pending() > 0 do must(store:deliver(100)) end
  must(store:table(name, { shared = true })):close()
end

--- A failure is only a warning: a caller that repeated the command would duplicate its records.
---@param command string
---@param store sediment.store
---@param names string[]|"all" the topics
function shared_tables.update(command, store, names)
  local is_local = call.is_local(store)
  local life = (is_local and core or require "sediment.kafka.core").life(store)
  if life.closed or life.readonly then return end
  if names == "all" then
    names = is_local and (store:topics() or {})
      or require("sediment.kafka.table.snapshots").saved_topics(store)
  end
  for _, name in ipairs(names --[[@as string[] ]]) do
    local _, message, code = check.catch(is_local and update_local or update_cluster, store, name)
    if message and code ~= "unknown_topic" and code ~= "readonly" then
      local warning = "warning: the shared table of '%s' lags behind its topic until a program "
        .. "updates it: %s"
      text.complain("sediment " .. command, warning:format(name, message))
    end
  end
end

return shared_tables
