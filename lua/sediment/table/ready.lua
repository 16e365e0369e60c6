-- table:ready(): whether a view has been built once from loaded inputs.
--
-- The view's job decides that (job/view/readiness.lua), and saves both answers in __sediment_jobs:
-- a key for each view that is ready, and the word `unready` of its record for the others. A job of
-- release 0.8.0 or older has saved neither, so the answer for its views follows from their memos.
local Scheduler = require "sediment.scheduler"
local bytes = require "sediment.base.bytes"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local job_commit = require "sediment.metadata.job_commit"
local job_topic = require "sediment.metadata.job_topic"
local memo = require "sediment.metadata.memo_keys"

local must = errors.must

local ready = {}

local ON_CLUSTER = "ready: views need a local store, and the table %s is on a Kafka cluster"
local ORDERED = { shared = true, ordered = true, cache_bytes = 0 }

local function find_topic(store, name)
  if not core.check_topic_name(name) then return nil end -- It is too long for a memo.
  return errors.unless("unknown_topic", store.topic, store, name)
end

-- No table here yields, so `ready` works in every phase of nginx.
local function open_table(store, name, options)
  return must(store:table(name, options, Scheduler.blocking))
end

---@param topic sediment.topic
---@return string
function ready.topic_id(topic) return bytes.hex(core.topic_id(topic)) end

--- Whether a job has declared that table as a view.
---@param store any
---@param name string
---@return boolean
function ready.is_view(store, name) return find_topic(store, name .. memo.SUFFIX) ~= nil end

-- ---- what jobs have saved ----

-- Returns the current keys of __sediment_jobs that have a prefix, as a table, or nil. That stays
-- open with the store, because a server asks in each request until its view is ready.
local function read_job_topic(store, prefix)
  local life = core.life(store)
  life.job_tables = life.job_tables or {}
  local tbl = life.job_tables[prefix]
  if tbl and tbl:update() then return tbl end
  if tbl then tbl:close() end -- The topic may have been recreated.
  life.job_tables[prefix] = nil
  if not find_topic(store, job_topic.NAME) then return nil end
  life.job_tables[prefix] = open_table(store, job_topic.NAME, { prefix = prefix })
  return life.job_tables[prefix]
end

local function is_saved_as_ready(store, name, id)
  local views = read_job_topic(store, job_topic.READY)
  return views ~= nil and views:get(job_topic.READY .. name) == id
end

-- Returns the records of the jobs that have had the view, by group.
local function read_records(store, name)
  local jobs, records = read_job_topic(store, job_topic.RECORD), {}
  if not jobs then return records end
  for key, value in jobs:pairs() do
    local record = job_commit.parse_record(value) or {}
    local has_view = job_commit.set_of(record.outputs)[name .. memo.SUFFIX]
      or job_commit.set_of(record.unready)[name]
    if has_view then records[key:sub(#job_topic.RECORD + 1)] = record end
  end
  return records
end

-- An old job reports only the state of the whole script.
local function rules_out(record, name)
  if job_commit.set_of(record.unready)[name] or record.loading then return true end
  return record.building and not record.ready
end

local function do_all_rule_out(records, name)
  for _, record in pairs(records) do
    if not rules_out(record, name) then return false end
  end
  return next(records) ~= nil
end

-- ---- the views of older releases ----

---@class sediment.table.last_build
---@field group? string that has begun it
---@field topic_id? string of the view at that time
---@field from? string the view's input; nil unless some build was completed
---@field rows integer in the view
---@field growth integer keys that this build has added, less those that it has removed
---@field idle integer rows for which its function has succeeded without a result
---@field has_failures boolean
---@field is_running boolean

local function count_rows(store, name)
  local view = open_table(store, name, ORDERED)
  return errors.with_cleanup(function() view:close() end, view.count, view)
end

local function count_in(summary, name)
  return tonumber(summary:match('"' .. name .. '":(%d+)')) or 0
end

-- The job may commit between two reads. A build begins before it changes the counts, so
-- `is_running` is read last.
local function read_build(store, name, notes)
  local build = { from = (notes:get(memo.COMPLETE) or ""):match "^%S+ %S+ (.*)$" }
  if not build.from then return build end
  build.group = (notes:get(memo.VERSION) or ""):match "^%S+ %S+ (.*)$"
  build.topic_id = (notes:get(memo.TOPIC) or notes:get(memo.MARKED) or ""):match "%S+"
  build.rows = count_rows(store, name)
  must(notes:update())
  build.has_failures = notes:range { prefix = memo.FAILED, limit = 1 }() ~= nil
  local summary = notes:get(memo.SUMMARY) or ""
  build.growth = count_in(summary, "added") - count_in(summary, "removed")
  build.idle = count_in(summary, "idle")
  build.is_running = notes:get(memo.PHASES) ~= nil
  return build
end

---@return sediment.table.last_build
local function last_build(store, name)
  local notes = open_table(store, name .. memo.SUFFIX, ORDERED)
  return errors.with_cleanup(function() notes:close() end, read_build, store, name, notes)
end

---@param build sediment.table.last_build
---@param id string of the view's topic
---@return "ready"|"not ready"|"as its input"
local function judge(build, id)
  if not build.from or build.topic_id ~= id then return "not ready" end
  if build.is_running then
    -- A view that was empty may be receiving the correction of a first build that has failed.
    local had_rows_before = build.rows > build.growth
    return had_rows_before and "ready" or "not ready"
  end
  if build.rows > 0 then return "ready" end
  local has_only_failures = build.has_failures and build.idle == 0
  if has_only_failures then return "not ready" end
  return "as its input" -- A view of a view is also empty if all rows of that view have failed.
end

-- ---- the answer ----

-- `seen` has the views that have led here, since those of two scripts can read each other.
local function of_view(store, name, seen)
  local topic = ready.is_view(store, name) and find_topic(store, name)
  if not topic then return false end
  local id = ready.topic_id(topic)
  if is_saved_as_ready(store, name, id) then return true, true end
  -- During a first build the memo has no table file, and opening the memo would build one.
  if do_all_rule_out(read_records(store, name), name) then return false end

  -- A job may commit meanwhile, so what it has saved is read again after the memo.
  local build = last_build(store, name)
  local record = read_records(store, name)[build.group]
  if is_saved_as_ready(store, name, id) then return true, true end
  if record and rules_out(record, name) then return false end
  local verdict = judge(build, id)
  if verdict ~= "as its input" then return verdict == "ready" end
  seen[name] = true
  if seen[build.from] or not ready.is_view(store, build.from) then return true end
  return (of_view(store, build.from, seen))
end

--- Raises its failures.
---@param store any a local store
---@param name string
---@return boolean is_ready
---@return boolean? is_saved a job has saved that it is
function ready.of_view(store, name) return of_view(store, name, {}) end

--- Raises its failures.
---@param tbl table any state table
---@return boolean
function ready.of_table(tbl)
  if not tbl.log.has_views then errors.fail("unsupported", ON_CLUSTER, tbl.name) end
  if not ready.of_view(tbl.store, tbl.name) then return false end
  -- The background may not have applied the last rows of the build yet.
  local may_lag = tbl.retry and not (tbl.kv or tbl:is_inside())
  return not may_lag or errors.unless("busy", tbl.update, tbl) ~= nil
end

return ready
