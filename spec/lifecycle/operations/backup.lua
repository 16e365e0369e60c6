-- Backing the store up, and putting the backup in its place.
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

function remote.backup(worker) worker.must(worker.store():backup "backup") end

steps.backup = {
  weight = 2,
  draw = function(r) return { process = draw.process(r), command = r:chance(0.5) or nil } end,
  run = function(world, step)
    world:remove "backup"
    world.outside.backup = nil
    if step.command then
      -- The command only reads, so it cannot recover a store whose last writer crashed.
      if not world:command({ "backup", "backup", "--store", "store" }, world.crashed) then
        return
      end
    else
      world:call(step.process, "backup")
    end
    local saved, logs = model.copy(world.stored), world:read_store "backup"
    for name, topic in pairs(saved.topics) do
      if not logs[name] then fault("the backup lacks topic %s", name) end
      model.update(topic, logs[name], {})
      model.check(topic, "the backup", logs[name].values)
    end
    world.outside.backup = saved
  end,
}

--- A backup reads remote segments only for as long as the original store retains them.
local function lost_remote_records(world, saved)
  for name, topic in pairs(world.stored.topics) do
    local earlier = saved.topics[name]
    if earlier and earlier.tiered then
      if topic.id ~= earlier.id or #topic.removed > #earlier.removed then return true end
    end
  end
end

steps.restore = {
  weight = 1, disturbs = true,
  draw = function() return {} end,
  run = function(world)
    local saved = world.outside.backup
    if not saved or lost_remote_records(world, saved) then return "skipped" end
    for id in pairs(world.workers) do world:kill(id) end
    world:remove "store"
    -- A copy has other inodes than its digests name.
    assert(disk.run(("cp -a '%s' '%s'"):format(world:path "backup", world:path "store")) == 0)
    world:remove "backup"
    world.stored, world.outside.backup, world.restores = saved, nil, world.restores + 1
    if saved.tier then world:command { "tier", "--claim", "--force", "--store", "store" } end
    world:tally "answered"
  end,
}

return { steps = steps, remote = remote }
