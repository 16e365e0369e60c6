-- Editing one member of a JSON value that another program wrote.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local handles = require "lifecycle.handles"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local MEMBERS = {
  array = "[]", object = "{}", integer = "1523456789012345679", null = "null",
  decimals = "[1,2.123456789012345678]",
}

--- Returns the text that the edit wrote.
function remote.edit(worker, step)
  local state = handles.open(worker, step)
  worker.must(state:update())
  local value = state:get(step.key)
  value.id = step.value
  if step.shifts then table.remove(value.other, 1) end
  local offset, p = worker.must(state:put(step.key, value))
  local _, _, text = worker.topic(step.topic):records { partition = p, from = offset }()
  return text
end

steps.edit_json = {
  weight = 1,
  draw = function(r)
    return draw.keyed(r, {
      shared = r:chance(0.5) or nil,
      member = r:among("member", { "array", "object", "integer", "null", "decimals" }),
    })
  end,
  run = function(world, step, topic)
    local member, original = '"other":' .. MEMBERS[step.member or "array"], world:new_value()
    step.table, step.value = step.shared and "json_shared" or "json", world:new_value()
    if handles.justified(world, step, topic).raised then return "skipped" end
    local text = ('{"id":"%s",%s}'):format(original, member)
    world:call(step.process, "append", { topic = topic.name, key = step.key, text = text })
    world:observe(topic, handles.allow(world, step, original))
    if model.values(topic)[step.key] ~= original then return end -- A later timestamp hides it.
    step.shifts = step.member == "decimals" or nil
    if step.shifts then member = member:gsub("%[1,", "[") end
    -- `put` may reject a value that it cannot write back unchanged.
    text = handles.call(world, step, topic, "edit", { raised = step.member == "integer" })
    if not text then return end
    if not text:find(member, 1, true) then fault("an edit changed %s: %s", member, text) end
    world:observe(topic, handles.allow(world, step, step.value))
    model.promise(topic, step.key, step.value)
  end,
}

return { steps = steps, remote = remote }
