-- A trim passes a group's commit. A consumer in any process is then told so until one has moved it.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local NAME = "overtaken"

local function join(worker, group)
  return worker.must(worker.store():consumer { group = group, topics = { NAME } })
end

function remote.pass_commit(worker, group)
  local must = worker.must
  local topic = must(worker.store():topic(NAME, { partitions = 1, cleanup_policy = "delete" }))
  local offset = must(topic:append("unread", "v"))
  local consumer = join(worker, group)
  must(consumer:commit { [NAME] = { [0] = offset } })
  must(consumer:close())
  must(topic:delete_records(offset + 1))
  return true
end

-- Returns the code of a poll before a seek, and of one after it.
function remote.poll_passed_commit(worker, group)
  local consumer = join(worker, group)
  local _, _, before = consumer:poll()
  worker.must(consumer:seek(NAME, 0, "latest"))
  local _, _, after = consumer:poll()
  worker.must(consumer:close())
  worker.must(worker.store():delete_group(group))
  return ("%s, then %s"):format(before or "ok", after or "ok")
end

steps.passed_commit = {
  weight = 1,
  draw = function(r) return { process = draw.process(r), second = draw.process(r) } end,
  run = function(world, step)
    local group = "passed" .. world:unique()
    world:call(step.process, "pass_commit", group)
    local found = world:call(step.second or 1, "poll_passed_commit", group)
    if found ~= "offset_out_of_range, then ok" then fault("a passed commit gave %s", found) end
  end,
}

return { steps = steps, remote = remote }
