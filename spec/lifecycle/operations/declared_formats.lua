-- A format that one process has declared applies to what another process opens afterwards.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local EXPECTED = '["k",1]=1 1 1 {"n":1}'

function remote.declare_formats(worker, name)
  local configs = { cleanup_policy = "compact", format = "json", key_format = "tuple" }
  local topic = worker.must(worker.store():topic(name, configs))
  return worker.must(topic:append({ "k", 1 }, { n = 1 }))
end

function remote.read_declared(worker, name)
  local store, topic = worker.store(), worker.topic(name)
  local _, key, value = topic:records { reverse = true }()
  local rows = worker.must(store:table(name))
  local consumer = worker.must(store:consumer { topics = { name } })
  local found = ("%s=%d %d %d %s"):format(key, value.n, rows:get { "k", 1 }.n,
    worker.must(consumer:poll())[1].value.n, topic:record(0, 0, { format = "string" }).value)
  worker.must(rows:close())
  worker.must(consumer:close())
  worker.must(store:delete_topic(name))
  return found
end

steps.declared_formats = {
  weight = 1,
  draw = function(r) return { process = draw.process(r), second = draw.process(r) } end,
  run = function(world, step)
    local name = "declared" .. world:unique()
    world:call(step.process, "declare_formats", name)
    local found = world:call(step.second or 1, "read_declared", name)
    if found ~= EXPECTED then fault("the readers of a declared topic gave %s", found) end
  end,
}

return { steps = steps, remote = remote }
