-- The edits of a script after which a job's tables no longer follow from its log.
local has_records = require("sediment.job.output.warnings").has_records
local is_emptied = require("sediment.job.declared").is_emptied
local job_commit = require "sediment.metadata.job_commit"
local stop = require "sediment.job.commit.stop"

local script_edits = {}

local ADDED_TABLE = "table '%s' was declared after the job's first records, so it " ..
  "would lack their results"
local REMEDY = "; if that is not intended, start the job again with --from earliest"
local NEW_INPUT = "the script reads topic '%s' in place of '%s', whose records its " ..
  "tables still count"

local function has_read(by_topic)
  for _, positions in pairs(by_topic) do
    for _, at in pairs(positions) do
      if at.offset > (at.first or 0) then return true end
    end
  end
end

--- Describes an input that the script reads in place of an earlier one.
---@param run sediment.job.run
---@param record sediment.job.record_keeper
---@return string?
function script_edits.replaced_input(run, record)
  for _, topic in ipairs(record.former_input and run.script.reads or {}) do
    if not record.inputs[topic] then return NEW_INPUT:format(topic, record.former_input) end
  end
  return nil
end

--- Whether a table that the script lacked when it started again, as by a typo, is back in time.
---@param run sediment.job.run
---@param record sediment.job.record_keeper
---@param positions sediment.job.position_map
---@return boolean?
function script_edits.has_stale_table(run, record, positions)
  local last = record.facts
  if last.wrote or last.ticked or last.flushed then return false end -- Emptying would lose that.
  if not last.declared or has_read(positions) then return false end
  local earlier, windows = job_commit.set_of(last.declared), run.script.windows or {}
  for name in pairs(record.outputs) do
    if not earlier[name] and (windows[name] or is_emptied(run.script, name)) then return true end
  end
end

--- Stops the job before it first writes a table that was added. An exempt table may be older than
--- this rule, so it only causes a warning. Call it after `init`.
---@param run sediment.job.run
---@param record sediment.job.record_keeper
---@param start sediment.job.start
---@return fun(marks: sediment.job.marks): string # before a commit; the record's word `declared`
function script_edits.watch(run, record, start)
  local outbox, known, added = run.output.outbox, {}, {}
  local declared = start.action ~= "start again" and record.words.declared or nil
  local is_checked = start.saved and has_read(start.saved.positions) and not run.options.keep_state
  local tables = is_checked and run.script.tables or {}
  for name, target in pairs(outbox.targets) do
    local is_added = tables[name] and not job_commit.set_of(declared)[name]
      -- A job without exactly_once has no record, but may have written the table by itself.
      and (declared or record.last_serial == 0 and not has_records(target.topic, run.is_cluster))
    if is_added then added[name] = target else known[name] = target.has_table end
  end
  return function(marks)
    for name, target in pairs(added) do
      if target.has_output and outbox:has_written(target, 0) then
        if not record.exempt[name] then stop.for_mismatch(ADDED_TABLE:format(name)) end
        added[name], known[name] = nil, true
        run.notify(ADDED_TABLE:format(name) .. REMEDY, "warning")
      end
    end
    local names = {}
    for name in pairs(marks) do names[name] = not added[name] or nil end
    for name in pairs(known) do names[name] = true end
    return job_commit.format_set(names) or "," -- A word without a value counts as missing.
  end
end

return script_edits
