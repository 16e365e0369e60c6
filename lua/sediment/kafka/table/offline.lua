-- Opens a cluster's tables, and those with `offline` from their saved files. Besides the functions
-- that every table needs, `log` has:
--
--   writer(store)               the blocking store that owns state_dir
--   handle(store, name)         a topic, without asking the cluster
--   identify(store, name, ms)   the cluster id, if the topic exists
local core = require "sediment.core"
local durable = require "sediment.kafka.table.durable"
local failures = require "sediment.table.update.failures"
local fields = require "sediment.table.fields"
local saved_ids = require "sediment.kafka.table.saved_ids"
local kafka_core = require "sediment.kafka.core"
local open_shared = require "sediment.table.shared"
local outage = require "sediment.kafka.outage"
local snapshots = require "sediment.kafka.table.snapshots"
local keyed = require "sediment.table.values.key_format"
local state_table = require "sediment.table"
local transient = require "sediment.base.transient"

local offline = {}

local CATCH_UP_MS = 2000 -- After this, a table that follows leaves the rest to the background.
local NO_FILE = "state_dir has no saved file for it"
local UNSAVED = "cannot open the table %s offline: %s; %s"

local must = failures.must

local function remember(tbl, is_offline)
  local writer = tbl.log.writer(tbl.store)
  local life = kafka_core.life(writer)
  return saved_ids.save_cluster_id(life.state, life.path, tbl.name, snapshots.cluster_of[tbl.map],
    is_offline, tbl.scheduler)
end

-- Readers keep the old cluster's contents until the new ones are complete. The old map is left to
-- the collector, since other coroutines may be using it.
local function switch_cluster(tbl, id)
  local map = must(snapshots.map_open_named(tbl.log.writer(tbl.store), id, tbl.name))
  if map then map:attach_any() end
  local options = { ordered = tbl.ordered, map = map, until_ms = tbl.until_ms }
  local fresh = must(open_shared(fields.new(tbl, tbl.topic), options))
  if tbl.closed or not fresh.source then
    fresh:close()
    failures.transient("busy", "the table " .. tbl.name .. " is being rebuilt for another cluster")
  end
  tbl.map, tbl.source, tbl.overlay = fresh.map, fresh.source, fresh.overlay
  tbl.writable, tbl.partitions = fresh.writable, fresh.partitions
  tbl.reads_by_ffi = tbl.source == tbl.map and tbl.reads_by_ffi
  tbl.ends, tbl.verified = {}, {}
  tbl.unreported, tbl.offline.id, fresh.closed = tbl.unreported + 1, id, true
end

---@class sediment.table.offline
---@field id string? of the cluster that the table's file belongs to
---@field is_away boolean
---@field [string] any
local Offline = {}
Offline.__index = Offline

local function update(self, tbl, finish)
  local id, message, code = tbl.log.identify(tbl.store, tbl.name)
  failures.check_open(tbl)
  if code == "unknown_topic" then
    tbl.was_deleted, tbl.overlay = tbl.map and select(3, tbl.map:count()) or false, false
  end
  if must(id, message, code) ~= self.id then switch_cluster(tbl, id) end
  return must(tbl.driver(tbl, finish))
end

local function save(self, tbl)
  if not tbl.writable or tbl.closed or not durable.maintain(tbl) then return end
  if tbl.closed or tbl.life.closed then return end
  local saved, message, code = remember(tbl, true)
  if not saved then self.note, self.note_code = message, code end
end

--- Takes the place of the table's driver.
---@param tbl table
---@param finish boolean
---@return true?, string?, string?
function Offline:update(tbl, finish)
  local done, message, code = failures.catch(update, self, tbl, finish)
  self:note_result(code)
  if done then save(self, tbl) end
  return done, message, code
end

---@param code? string of an attempt to read from the cluster
function Offline:note_result(code) self.is_away = transient.is_outage(code) end

local function age_of(tbl, read_ms)
  if tbl.log.read_at(tbl, read_ms) == -math.huge then return math.huge end
  return math.max(0, tbl.log.now(tbl.store) - read_ms)
end

local function age(tbl)
  local source = tbl.source
  local read_ms = (source == tbl.map or source.base) and tbl.map:progress()
  local least = read_ms and age_of(tbl, read_ms) or math.huge
  local since_current = core.monotonic_ms() - tbl.current_ms
  if least < math.huge then least = math.min(least, since_current) end
  if source == tbl.map then return least end
  local oldest = 0
  for _, own in pairs(source.partitions) do
    oldest = math.max(oldest, core.monotonic_ms() - (own.read_at or -math.huge))
  end
  return math.min(least, oldest)
end

---@param tbl table
---@param stats table
function Offline:add_stats(tbl, stats)
  local saved_ms = tbl.map and tbl.map:progress(true)
  stats.offline, stats.age_ms = self.is_away, age(tbl)
  stats.durable_age_ms = saved_ms and age_of(tbl, saved_ms) or nil
  if self.note then stats.note, stats.note_code = self.note, self.note_code end
end

-- Returns a map that can be read and its cluster's id, or nil and the reason.
local function open_saved(writer, name, options)
  local dir, message, code = snapshots.state_store(writer)
  if not dir and code ~= "not_found" then return nil, message end
  local id = dir and saved_ids.cluster_id(dir, kafka_core.life(writer).path, name)
  if not id then return nil, NO_FILE end
  local map, why = snapshots.map_open_named(writer, id, name)
  if not map then return nil, why or NO_FILE end

  local is_usable, problem = map:attach_any()
  if is_usable and (map:is_ordered() or not options.ordered) then return map, id end
  map:close()
  return nil, is_usable and "it was saved without the ordered option" or problem
end

-- Adds the topic, the map and the offline state to the options.
local function prepare(log, store, name, options)
  local writer = log.writer(store)
  local saved, id_or_reason = open_saved(writer, name, options)
  local id, message, code = log.identify(store, name, outage.patience_ms(writer, saved ~= nil))
  local is_away = outage.note(writer, code)
  if not id and not (saved and is_away) then
    if saved then saved:close() end
    failures.fail(code, is_away and UNSAVED:format(name, id_or_reason, message) or message)
  end
  if saved then
    options.map, options.is_saved, id = saved, true, id_or_reason
    options.until_ms = options.follow and core.monotonic_ms() + CATCH_UP_MS
  else
    options.map = must(snapshots.map_open_named(writer, id, name))
    if options.map then options.map:attach_any() end
  end
  options.topic = must(log.handle(store, name))
  options.offline_state = setmetatable({ id = id, is_away = is_away }, Offline)
  return true
end

--- As state_table.open.
---@param log table
---@param scheduler sediment.scheduler
---@param store table
---@param name string
---@param options table
---@return sediment.table?, string?, string?
function offline.open(log, scheduler, store, name, options)
  if options.offline then
    local is_ready, message, code = failures.catch(prepare, log, store, name, options)
    if not is_ready then return nil, message, code end
    return state_table.open(log, scheduler, store, name, options)
  end
  local tbl, message, code = state_table.open(log, scheduler, store, name, options)
  local shared = options.shared and keyed.unwrap(tbl)
  -- A later run may ask for `offline`.
  if shared and shared.writable then remember(shared, false) end
  return tbl, message, code
end

return offline
