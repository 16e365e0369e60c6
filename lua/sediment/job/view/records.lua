-- Handles the records that the job reads. A record only says which key to look at.
--
-- A topic can have two roles, and a view that other views read has both:
--  * A record of an input is a change for the views that read it.
--  * A record in a view that comes from another writer is an outside write, which the job undoes.
local budget = require "sediment.job.view.budget"
local changes = require "sediment.job.view.changes"
local errors = require "sediment.base.errors"
local passes = require "sediment.job.view.passes"
local repeats = require "sediment.job.view.repeats"
local strays = require "sediment.job.view.strays"

local records = {}

local NEVER = math.huge -- an offset that no record reaches

--- What the job knows of the partition that some records come from.
---@class sediment.view.origin
---@field view? sediment.view
---@field input? sediment.view.input
---@field foreign_from number the records from this offset on may be outside writes to the view
---@field changes_from number those from here on are changes of the input
---@field visits_from number those from here on may have been written by the view's rebuild
---@field compares_values boolean a record that repeats its row's value is no change (invariant 1)

---@return sediment.view.origin
local function describe_origin(job, topic, p)
  local view, input = job.by_name[topic], job.inputs[topic]
  local origin = {
    view = view,
    input = input,
    foreign_from = NEVER,
    changes_from = NEVER,
    visits_from = NEVER,
    compares_values = job.edit ~= nil and job.is_building and not view,
  }
  if view then
    origin.foreign_from = view.own_writes:first_unhandled(p)
    origin.visits_from = view.ends_before_rebuild[p] or 0
  end
  if input then origin.changes_from = input.handled:first_unhandled(p) end
  return origin
end

local function undo_outside_write(view, record)
  view.own_writes:note(record.partition, record.offset)
  view.job.must_flush_views = true
  local is_left_to_pass = view.state.ignores_changes or passes.is_before_full_pass(view)
  if record.key and not is_left_to_pass then strays.restore_key(view, record.key) end
end

local function apply_change(job, origin, record)
  local input = origin.input
  if not record.key or repeats.has_read_row(input, record) then return end
  repeats.note_read(input, record)

  local verdict = origin.compares_values and repeats.compare_value(job, input, record) or "changed"
  if verdict == "same" then return end
  changes.apply(job, {
    input = input,
    key = record.key,
    cause = verdict == "unknown" and "tentative change" or "change",
    may_be_visit = record.offset >= origin.visits_from,
  })
end

--- Handles the records from `first` to `last` of a buffer, or as many as it has time for.
---@param job sediment.view.job
---@param buffer any
---@param first integer
---@param last integer
---@param topic string
---@param p integer
---@return integer next the index of the first record that it has not handled
function records.handle(job, buffer, first, last, topic, p)
  budget.make_room(job)
  local origin, last_offset = describe_origin(job, topic, p), buffer:offset(last)
  local view = origin.view
  if view and errors.must(view.own_writes.topic:latest(p)) > last_offset + 1 then
    job.is_behind_views = true
  end
  if last_offset < math.min(origin.foreign_from, origin.changes_from) then return last + 1 end

  for i = first, last do
    local record = buffer:record(i, topic, p)
    if record.offset >= origin.foreign_from then undo_outside_write(view, record) end
    if record.offset >= origin.changes_from then apply_change(job, origin, record) end
    if budget.must_pause(job) then return i + 1 end
  end
  return last + 1
end

return records
