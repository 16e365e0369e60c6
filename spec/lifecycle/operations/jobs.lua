-- Jobs with a checkpoint. A job's state is the list of the records that it has read, so the test
-- sees whether it resumed, started over, skipped a record or read one twice.
local disk = require "disk"
local draw = require "lifecycle.draw"
local exactly_once = require "lifecycle.exactly_once"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local jobs = { steps = {} }

local SCRIPT = [[
local model = require "lifecycle.model"
local field, follow = %q, %s
return {
  topics = { %s }, checkpoint = true, commit_every = 2, schema = %d, %s
  init = function(state)
    state.read, state[field] = {}, 0
  end,
  on_record = function(record, state)
    record.value = model.decode(record.value)
    state.read[#state.read + 1] = { key = record.key, model.label(record.topic, record) }
    state[field] = state[field] + 1
    if follow then print("at " .. record.key, record.value) io.flush() end
  end,
  on_done = function(state)
    for _, read in ipairs(state.read) do print("read " .. read[1]) end
  end,
}]]

--- The model of a job:
---   held      by label, the keys of the records that its state must have
---   maybe     the same for those that a killed run may have saved
---   read      labels of the records that it has read, or that were gone before it began
---   ids       the identities of the topics that its checkpoint belongs to, by name
---   may_reset its checkpoint may have been discarded for a good reason
---   uncertain a killed run may have replaced its checkpoint
---   stopped   its last run refused to resume
---   has_started it may have a checkpoint, even if no run has succeeded
---   kept      the operator has kept its state despite missed deletions
local function job_of(world, step)
  local name = (step.precious and "totals_" or "job_") .. step.topic
  world.stored.jobs = world.stored.jobs or {}
  world.stored.jobs[name] = world.stored.jobs[name] or {
    name = name, precious = step.precious, held = {}, maybe = {}, read = {}, schema = 1, field = 1,
    inputs = { step.topic },
  }
  return world.stored.jobs[name]
end

--- `erase` may remove a checkpoint if the key occurs in it or in the log.
function jobs.erasing(world, topic, key)
  local in_log = false
  for _, r in ipairs(topic.records) do in_log = in_log or r.key == key end
  for _, r in ipairs(topic.removed) do
    in_log = in_log or r.key == key and r.cause == "retention"
  end
  for _, job in pairs(topic.compact and world.stored.jobs or {}) do
    local occurs = in_log
    for _, set in ipairs { job.held, job.maybe } do
      for _, each in pairs(set) do occurs = occurs or each == key end
    end
    job.erased = true
    if occurs and not job.precious and (job.ids or {})[topic.name] then job.may_reset = true end
  end
end

--- Returns these flags:
---   obstacle       the job may be unable to resume
---   irreplaceable  the log cannot rebuild its state
---   expired        retention has removed records that it has not read; with `rebuild = false`,
---                  compaction counts too
---   has_gaps       that may be so, depending on what a killed run has saved
---   has_losses     the log may lack records that a rebuild would need
---   is_recreated   an input is not the topic that it has read
local function situation(world, job)
  local flags = {}
  for _, name in ipairs(job.inputs) do
    local topic = world.stored.topics[name]
    local lost = model.unread(topic, job.read)
    if topic.id ~= job.ids[name] or lost.deletions or topic.compact and lost.records then
      flags.obstacle = true
    end
    flags.is_recreated = flags.is_recreated or job.ids[name] and topic.id ~= job.ids[name]
    for _, r in ipairs(topic.removed) do
      local counts = r.cause == "retention" or job.precious and r.cause == "compaction"
      local is_unread = not job.read[r.label]
      flags.expired = flags.expired or counts and is_unread and not job.maybe[r.label]
      flags.has_gaps = flags.has_gaps or is_unread and (counts or job.precious)
      flags.has_losses = flags.has_losses or job.precious or r.offset < topic.starts[r.partition]
    end
  end
  local replaceable = {}
  for _, name in ipairs(job.inputs) do
    local topic = world.stored.topics[name]
    for _, r in ipairs(topic.records) do replaceable[r.label] = true end
    for _, r in ipairs(job.precious and {} or topic.removed) do
      replaceable[r.label] = r.cause ~= "retention"
    end
  end
  for label in pairs(job.held) do
    flags.irreplaceable = flags.irreplaceable or not replaceable[label]
  end
  return flags
end

--- Call it before a topic is recreated. Maintenance may have removed a checkpoint that holds
--- deleted keys while the log could still rebuild it.
function jobs.recreating(world, topic)
  for _, job in pairs(world.stored.jobs or {}) do
    local reads_it = job.ids and job.ids[topic.name] == topic.id
    local is_stale = reads_it and model.unread(topic, job.read).deletions
    if is_stale and not situation(world, job).irreplaceable then job.may_reset = true end
  end
end

local function present_records(world, job)
  local present = {}
  for _, name in ipairs(job.inputs) do
    for _, r in ipairs(world.stored.topics[name].records) do present[r.label] = r.key end
  end
  return present
end

local function check_state(world, job, output, errors)
  local present, state = present_records(world, job), {}
  for label in output:gmatch "read ([^\n]*)" do
    if state[label] then fault("the job counted %s twice", label) end
    state[label] = present[label] or job.held[label] or job.maybe[label]
    if not state[label] then fault("the job's state has %s, which it cannot have read", label) end
  end
  for label in pairs(present) do
    if not state[label] then fault("the job skipped %s", label) end
  end
  for label in pairs(job.may_reset and {} or job.held) do
    if not state[label] then
      local after = job.erased and " after an erase" or ""
      fault("the job lost its state" .. after .. ", with %s: %s", label, errors)
    end
  end
  for _, name in ipairs(job.kept and {} or job.inputs) do
    local stale = model.missed_deletion(world.stored.topics[name], state)
    if stale then fault("the job missed the deletion of %s", stale.label) end
  end
  return state
end

local function write_script(world, job, step)
  local topics = '"' .. table.concat(job.inputs, '", "') .. '"'
  local text = SCRIPT:format("count" .. job.field, tostring(step.op == "follow_job"), topics,
    job.schema, job.precious and "rebuild = false," or "")
  disk.write(world:path(job.name .. ".lua"), text)
end

--- Applies the step's edit to the script. A stopped job can drop the topic that was added.
local function edit(world, job, step)
  local other = step.topic == "a" and "b" or "a"
  if step.edit == "field" then job.field = job.field + 1 end
  if step.edit == "schema" then job.schema = job.schema + 1 end
  if step.edit == "topics" and world.stored.topics[other] then
    local undo = job.stopped and not job.ids[other] and not job.uncertain
    job.inputs[2] = not undo and other or nil
  end
  write_script(world, job, step)
end

local function input_ids(world, job)
  local ids = {}
  for _, name in ipairs(job.inputs) do ids[name] = world.stored.topics[name].id end
  return ids
end

local function note_success(world, job, state)
  job.held, job.maybe, job.read, job.ids, job.ran = state, {}, {}, input_ids(world, job), true
  job.may_reset, job.uncertain, job.stopped, job.erased = nil, nil, nil, nil
  for _, name in ipairs(job.inputs) do model.mark_read(world.stored.topics[name], job.read) end
end

local CHOICES = { from = "--from=earliest", keep = "--keep-state" }

local function start(world, job, step, choice, is_forced)
  local words = { "run", job.name .. ".lua", "--store", "store", CHOICES[choice] }
  if is_forced then words[#words + 1] = "--force" end
  if step.standby and not choice then words[#words + 1] = "--standby" end
  if step.op == "follow_job" then words[#words + 1] = "--follow" end
  return world:start_reader(words, step)
end

local function may_stop(job, flags, choice, reset)
  if reset then return flags.has_losses or job.kept or job.uncertain end
  if choice then return false end
  return flags.obstacle or job.uncertain or flags.has_gaps and job.has_started
end

--- `choice` is the operator's answer if the previous run stopped. `while_running(process)` must
--- make a following job exit.
local function run(world, step, while_running)
  local job = job_of(world, step)
  edit(world, job, step)
  job.ids = job.ids or input_ids(world, job)
  local choice = step.edit == "from" and "from" or job.stopped and step.choice
  local reset, flags = choice == "from" or step.edit == "schema", situation(world, job)
  local is_forced = reset and (step.force or job.stopped and step.choice == "from")
  local may_discard = is_forced or not flags.irreplaceable or flags.is_recreated
  local may_rebuild = not choice and flags.obstacle and not flags.irreplaceable
  job.may_reset = job.may_reset or reset and may_discard or may_rebuild
  job.kept = job.kept or choice == "keep"
  local process = start(world, job, step, choice, is_forced)
  if while_running then while_running(process) end
  local is_justified = not is_forced and may_stop(job, flags, choice, reset)
  local output, errors, complaint = world:finish_command(process, is_justified)
  job.has_started = true
  if errors == "failed" then
    -- The operator undoes the edit, after which the job must resume.
    local is_undone = reset and complaint:find("--force", 1, true) ~= nil
    if is_undone and step.edit == "schema" then job.schema = job.schema - 1 end
    job.stopped = job.stopped or not is_undone
    world:count("events", is_undone and "checkpoints kept without --force" or "stopped jobs")
  end
  if errors == "killed" then
    for label, key in pairs(present_records(world, job)) do job.maybe[label] = key end
    job.uncertain = job.uncertain or reset or flags.obstacle or flags.expired
  end
  if not output then return end
  job.kept = job.kept and not (reset and choice ~= "keep")
  local state = check_state(world, job, output, errors)
  local must_stop = flags.expired and job.ran and not (job.may_reset or job.uncertain or choice)
  if must_stop then fault("the job did not stop for records that it has lost: %s", errors) end
  note_success(world, job, state)
end

local function draw_job(r)
  return {
    topic = draw.topic(r), precious = r:sometimes("rebuild = false", 0.5),
    edit = r:chance(0.3) and r:among("edit", { "from", "field", "topics", "schema" }) or nil,
    choice = r:pick { "from", "keep", "keep", false } or nil, force = r:chance(0.4) or nil,
  }
end

jobs.steps.job = {
  weight = 5, catches_up = true,
  draw = function(r) return draw.reader(r, draw_job(r)) end,
  run = function(world, step, topic)
    run(world, step)
    if not step.edit then exactly_once(world, step, topic) end
  end,
}

--- A job follows its topic while partitions are added and records arrive.
jobs.steps.follow_job = {
  weight = 1,
  draw = function(r)
    local step = draw_job(r)
    step.key, step.grow = draw.key(r), r:chance(0.6) or nil
    step.standby = r:chance(0.5) or nil
    return step
  end,
  run = function(world, step, topic)
    run(world, step, function(process)
      local function append_and_wait()
        local before = world.serial
        world:perform { op = "append", topic = topic.name, key = step.key }
        local line = ("at %s\tv%d\n"):format(step.key, before + 1)
        local function arrived() return process.text:find(line, 1, true) end
        local found = process:await(arrived, world.patience)
        if not found and not process.status then fault("a following job does not get %s", line) end
        return found
      end
      if not append_and_wait() then return end
      if step.grow then world:perform { op = "add_partitions", topic = topic.name } end
      append_and_wait()
      process.success = 143
      process:signal "TERM"
    end)
  end,
}

return jobs
