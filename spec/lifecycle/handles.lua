-- The state tables of the worker processes. A table stays open between steps, so it is usually
-- behind the log when a step uses it.
local model = require "lifecycle.model"
local script = require "lifecycle.script"

local handles = {}

local function indexed(handle)
  handle.changes = {}
  return {
    on_change = function(key, value) handle.changes[key] = model.decode(value) end,
    index = {
      all = function() return true end,
      tags = function(value, key) return { "any", key, #value } end,
    },
  }
end

-- A read-only kind names its `writable` counterpart.
local KINDS = {
  memory = {},
  shared = { options = { shared = true } },
  ordered = { options = { shared = true, ordered = true }, ordered = true },
  snapshot = { options = { snapshot = true, snapshot_every = 3 } },
  indexed = { options = indexed },
  json = { options = { format = "json", snapshot = "json" }, json = true },
  json_shared = { options = { format = "json", shared = true }, json = true },
  readonly = { options = { snapshot = true }, writable = "snapshot" },
  readonly_shared = { options = { shared = true }, writable = "shared" },
  readonly_ordered = {
    options = { shared = true, ordered = true }, ordered = true, writable = "ordered",
  },
}

local NAMES = script.sorted_keys(KINDS)

function handles.draw(r) return r:among("table", NAMES) end

function handles.draw_writable(r)
  local name = handles.draw(r)
  return KINDS[name].writable or name
end

local function name_of(step) return step.topic .. "/" .. step.table end

--- In the driver: names the step's table among those of all processes.
function handles.name(step) return step.process .. "/" .. name_of(step) end

--- In a worker: returns the step's table, and its handle with `json` and `changes`.
function handles.open(worker, step)
  local handle = worker.tables[name_of(step)]
  if not handle then
    local kind = KINDS[step.table]
    handle = { json = kind.json, ordered = kind.ordered }
    local options = type(kind.options) == "function" and kind.options(handle) or kind.options
    handle.state = worker.must(worker.store(kind.writable ~= nil):table(step.topic, options))
    worker.tables[name_of(step)] = handle
  end
  return handle.state, handle
end

function handles.close(worker, step)
  local handle = worker.tables[name_of(step)]
  worker.tables[name_of(step)] = nil
  if handle then worker.must(handle.state:close()) end
end

--- In a worker: converts a value to what `put` takes, and back from what `get` returns.
function handles.encode(handle, value)
  return handle.json and { id = value } or model.encode(value)
end

function handles.decode(value) return type(value) == "table" and value.id or model.decode(value) end

--- In the driver: the failures that the step's table may report now.
function handles.justified(world, step, topic)
  local opened = world:worker(step.process).tables
  opened[name_of(step)] = opened[name_of(step)] or topic.id
  local justified = { unknown_topic = opened[name_of(step)] ~= topic.id }
  for _, r in pairs(KINDS[step.table].json and model.winners(topic.records) or {}) do
    justified.raised = justified.raised or r.malformed
  end
  return justified
end

function handles.forget(world, step)
  world:call(step.process, "close_table", step)
  world:worker(step.process).tables[name_of(step)] = nil
end

--- In the driver: world:call for a request on the step's table. A table of a deleted topic is
--- closed once it has reported that.
function handles.call(world, step, topic, request, also_justified)
  local justified = handles.justified(world, step, topic)
  for code, allowed in pairs(also_justified or {}) do justified[code] = allowed end
  local result, code, message = world:call(step.process, request, step, justified, step.crash)
  if code == "unknown_topic" then handles.forget(world, step) end
  return result, code, message
end

--- What a write through a table may append: its value once per partition, and its key's tombstones.
function handles.allow(world, step, value)
  local written = {}
  world.writers = world.writers or {}
  world.writers[value or false] = handles.name(step)
  return {
    now = world:time(step.process),
    append = function(r)
      if r.key ~= step.key or r.value and r.value ~= value then return false end
      local is_repeated = r.value and written[r.partition]
      written[r.partition] = written[r.partition] or r.value
      return not is_repeated
    end,
  }
end

return handles
