-- `sediment trim`, which must delete exactly the records before its position, or nothing.
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps = {}

-- Returns the command's arguments for the position, and by partition the first offset to keep.
local function position_of(world, step, topic)
  local chosen, before = topic.records[(step.nth or 0) % #topic.records + 1], {}
  local is_future = chosen.timestamp > world.system_time() -- The command rejects such a time.
  if not step.by_time or is_future then
    before[chosen.partition] = chosen.offset + 1
    return { ("%d"):format(chosen.offset + 1), "-p", ("%d"):format(chosen.partition) }, before
  end
  for _, record in ipairs(topic.records) do before[record.partition] = math.huge end
  for _, record in ipairs(topic.records) do
    if record.timestamp >= chosen.timestamp then
      before[record.partition] = math.min(before[record.partition], record.offset)
    end
  end
  return { ("@%.0f"):format(chosen.timestamp) }, before
end

local function has_shared_table(world, topic)
  local metadata = disk.read(world:path("store/" .. topic.name .. "-0/partition.metadata"))
  local id = metadata:match "topic_id: (%S+)"
  return disk.exists(world:path("store/sediment.table-" .. id .. ".shared"))
end

steps.trim = {
  weight = 2,
  draw = function(r)
    return {
      topic = draw.topic(r), nth = r:int(0, 9), by_time = r:chance(0.5) or nil,
      force = r:chance(0.7) or nil, dry_run = r:chance(0.2) or nil,
    }
  end,
  run = function(world, step, topic)
    if #topic.records == 0 then return "skipped" end
    local position, before = position_of(world, step, topic)
    local words = { "trim", topic.name, "--store", "store", "--before" }
    for _, word in ipairs(position) do words[#words + 1] = word end
    if step.force then words[#words + 1] = "--force" end
    if step.dry_run then words[#words + 1] = "--dry-run" end

    local must_fail = not topic.delete or topic.compact and not step.force
    local may_be_table = not step.force and has_shared_table(world, topic)
    local output, _, errors = world:command(words, must_fail or may_be_table)
    if output and must_fail then fault "trim did not reject a compacted topic" end
    if not output and not must_fail and not errors:find "holds a table" then
      fault("trim failed for another reason: %s", errors)
    end
    if not output or step.dry_run then return end
    world:observe(topic, { before = before })
    for _, record in ipairs(topic.records) do
      if record.offset < (before[record.partition] or 0) then
        fault("trim left %s", record.label)
      end
    end
  end,
}

return { steps = steps }
