-- An exactly-once job that copies the labels of a topic's records to a topic outside the model.
-- Whatever happens to the job, its checkpoint or its input, no label is written twice.
local disk = require "disk"
local fault = require "lifecycle.fault"

local SCRIPT = [[
local model = require "lifecycle.model"
local out
return {
  topics = { %q }, exactly_once = true, commit_every = 2, order = %s,
  init = function(_, store)
    out = assert(store:topic(%q, { cleanup_policy = "delete", retention_ms = -1 }))
  end,
  on_record = function(record)
    record.value = model.decode(record.value)
    assert(out:append(model.label(record.topic, record), "x"))
  end,
}]]

return function(world, step, topic)
  local name = "once_" .. topic.name
  local order = step.precious and '"timestamp"' or "nil"
  disk.write(world:path(name .. ".lua"), SCRIPT:format(topic.name, order, name))
  local words = { "run", name .. ".lua", "--store", "store", "--keep-state" }
  local done = world:finish_command(world:start_reader(words, step))
  local output, written = world:read_store("store")[name], {}
  for _, r in ipairs(output and output.records or {}) do
    if written[r.key] then fault("an exactly-once job wrote %s twice", r.key) end
    written[r.key] = true
  end
  for _, r in ipairs(done and topic.records or {}) do
    if not written[r.label] then fault("an exactly-once job skipped %s", r.label) end
  end
end
