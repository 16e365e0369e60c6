-- Which tables of a job have rows that its input cannot rebuild, and whether starting again would
-- discard such rows. The job's record saves the two sets.
local check = require "sediment.base.check"
local declared = require "sediment.job.declared"
local errors = require "sediment.base.errors"
local has_records = require("sediment.job.output.warnings").has_records
local history = require "sediment.job.output.history"
local job_commit = require "sediment.metadata.job_commit"
local other_writers = require "sediment.job.commit.other_writers"
local partitions = require "sediment.job.input.partitions"
local position = require "sediment.topic.position"
local raw = require "sediment.topic.raw"
local rebuild = require "sediment.job.commit.rebuild"

local table_origins = {}

local LOADED = "table '%s' had rows before the job first wrote it"
local SHARED = "the job of group %s writes table '%s' too"
local HOOKED = "on_tick or on_done has written to table '%s'"

---@class sediment.job.table_origins
---@field loaded table<string, true> the tables that had records before the job's first write
---@field hooked table<string, true> the topics that `on_tick` or `on_done` has written

---@param facts sediment.job.commit
---@return sediment.job.table_origins
function table_origins.load(facts)
  -- A record of format 5 says only that a hook has written.
  local hooked = facts.hooked or (facts.ticked or facts.donewrote) and facts.outputs or nil
  return { loaded = job_commit.set_of(facts.loaded), hooked = job_commit.set_of(hooked) }
end

--- Call it for each commit.
---@param origins sediment.job.table_origins
---@param run sediment.job.run
---@param facts sediment.job.commit gets the two words
function table_origins.describe(origins, run, facts)
  for name in pairs(run:is_starting_again() and declared.to_empty(run) or {}) do
    origins.loaded[name], origins.hooked[name] = nil, nil
  end
  for name, target in pairs(run.output.outbox.targets) do
    if target.has_hook_write then origins.hooked[name] = true end
  end
  facts.loaded = job_commit.format_set(origins.loaded)
  facts.hooked = job_commit.format_set(origins.hooked)
end

--- Returns why the job must not empty its tables by itself, because one has rows from elsewhere.
---@param origins sediment.job.table_origins
---@param script table
---@return string?
function table_origins.find_loaded(origins, script)
  for _, name in ipairs(check.sorted_keys(origins.loaded)) do
    if declared.is_emptied(script, name) then return LOADED:format(name) end
  end
  return nil
end

-- ---- what --from or a new schema would discard ----

local function is_discarded(run, name, marks)
  local script = run.script
  if (script.tables or {})[name] then return declared.is_emptied(script, name) end
  if (script.windows or {})[name] then return true end
  local target = run.output.outbox.targets[name]
  return target and target.has_windows or script.on_reset and marks[name]
end

local function discarded_tables(run, old)
  local marks, names = job_commit.map_of(old.facts.own), {}
  local store = run.options.store
  for _, name in ipairs(check.sorted_keys(old.outputs)) do
    local topic = is_discarded(run, name, marks)
      and raw.find_topic(store, name)
    if topic and has_records(topic, run.is_cluster, true) then table.insert(names, name) end
  end
  return names
end

-- Returns the reason, and the table.
local function find_foreign_rows(run, facts, names, summaries)
  local origins = table_origins.load(facts)
  local has_hook_rows = rebuild.hooks(run.script, history.of_table_job(facts))
  for _, name in ipairs(names) do
    if origins.loaded[name] then return LOADED:format(name), name end
    if has_hook_rows and origins.hooked[name] and not summaries[name] then
      return HOOKED:format(name), name
    end
    local topic = errors.must(raw.topic(run.options.store, name))
    local group = other_writers.find_present(run, { name = name, topic = topic })
    if group then return SHARED:format(check.shown(group), name), name end
  end
  return nil
end

-- An input that was recreated does not count. The job has stopped for that, and starting again from
-- the new topic is one of the two ways on.
local function find_deleted_input(run, facts, positions)
  local inputs, ids = job_commit.map_of(facts.inputs), job_commit.map_of(facts.ids)
  for _, input in ipairs(run.positions.inputs) do
    local at = partitions.find(positions, input)
    local was_read = inputs[input.topic] ~= nil -- A seek leaves no other sign of that.
    if at and at.first then was_read = at.offset > at.first end
    local is_recreated = position.is_other_topic(ids[input.topic], input.topic_id)
    local loss = was_read and not is_recreated and rebuild.find_deleted(run, input, at)
    if loss then return loss end
  end
  return nil
end

--- What is known of the tables that a start would discard.
---@class sediment.job.old_state
---@field facts sediment.job.commit of the job that has written them
---@field outputs table<string, true>
---@field positions sediment.job.position_map
---@field summaries table<string, true>
---@field has_lost_input? boolean the script no longer reads an input, and has no new one
---@field former_loss? string what the log lacks of an input that the script has replaced

--- Returns why the log cannot rebuild the tables that starting again would discard, or nil.
---@param run sediment.job.run
---@param old sediment.job.old_state
---@return string?
---@return string? table_name if the cause is that table's rows
function table_origins.find_loss(run, old)
  local facts, names = old.facts, discarded_tables(run, old)
  if facts.resetting or not names[1] then return nil end
  local loss, name = find_foreign_rows(run, facts, names, old.summaries)
  if loss then return loss, name end
  local code = facts.incomplete ~= "hooks" and facts.incomplete or old.has_lost_input
  return rebuild.EXPLANATIONS[code] or old.former_loss
    or find_deleted_input(run, facts, old.positions)
end

return table_origins
