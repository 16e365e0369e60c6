-- A job whose on_done replaces a summary row. After the loss of its other table it must start again
-- by itself, unless another program has written that row.
local Services = require "lifecycle.services"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

function remote.prepare_summary(worker, request)
  local store, must = worker.store(), worker.must
  must(must(store:topic("summary_input", Services.LOG)):append("k", "", { sync = true }))
  if request.event == "lost_table" then must(store:delete_topic "summary_counts") end
  if request.event ~= "other_writer" then return end
  must(must(store:topic "summary_row"):append("total", "other", { sync = true }))
end

function remote.run_summary(worker, request)
  local job = worker.must(worker.store():job({
    group = "summary", topics = { "summary_input" },
    tables = { summary_counts = {}, summary_row = {} },
    on_record = function(_, db) assert(db.summary_counts:incr("k", 1, { init = 0 })) end,
    on_done = function(db) assert(db.summary_row:put("total", (db.summary_counts:get "k"))) end,
  }, { from = request.from, force = request.force }))
  local done, message, code = job:wait()
  worker.must(job:close())
  worker.must(done, message, code)
end

steps.summary_job = {
  weight = 2, creates = true,
  draw = function(r)
    local event = r:pick { "none", "other_writer", "lost_table", "lost_table" }
    return { process = draw.process(r), event = event }
  end,
  run = function(world, step)
    local job = world.stored.summary or { total = 0, is_known = true }
    local event = job.total > 0 and step.event or "none"
    world.stored.summary, job.total = job, job.total + 1
    job.is_known = job.is_known and event ~= "other_writer"
    world:call(step.process, "prepare_summary", { event = event })
    local must_stop = event == "lost_table" and not job.is_known
    if must_stop then
      local _, code = world:call(step.process, "run_summary", {}, { policy = true })
      if not code then fault "the job has started again around a row that it does not know" end
      job.is_known = true
    end
    local options = must_stop and { from = "earliest", force = true } or {}
    world:call(step.process, "run_summary", options)
    local total = world:read_store("store").summary_row.values.total
    if tonumber(total) ~= job.total then fault("the summary is %s, not %d", total, job.total) end
  end,
}

return { steps = steps, remote = remote }
