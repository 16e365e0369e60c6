-- Pages of a reverse read, the history of a key, and single records, in a long-lived process.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local PAGE = 7

local function describe(partition, offset, key, value)
  return ("%d@%d %s=%s"):format(partition, offset, tostring(key), tostring(value))
end

local function pages(topic, key)
  local found, page = {}, { reverse = true, key = key, limit = PAGE, to = {} }
  repeat
    local before = #found
    for offset, its_key, text, _, _, p in topic:records(page) do
      page.to[p], found[#found + 1] = offset, describe(p, offset, its_key, model.decode(text))
    end
  until #found - before < PAGE
  return found
end

--- Finds each record by the key's history, and then by its offset.
local function history(worker, topic, key)
  local found = {}
  for offset, _, _, _, _, p in topic:records { key = key } do
    local record = worker.must(topic:record(offset, p))
    found[#found + 1] = describe(p, record.offset, record.key, model.decode(record.value))
  end
  return found
end

function remote.select(worker, step)
  local topic = worker.must(worker.store(step.readonly):topic(step.topic))
  return {
    pages = pages(topic), own_pages = pages(topic, step.key),
    history = history(worker, topic, step.key),
  }
end

-- spec/log/selection_model_spec.lua checks the order.
local function check(topic, reader, found, key)
  local expected = {}
  for _, r in ipairs(topic.records) do
    local is_wanted = not key or r.key == key
    if is_wanted then expected[#expected + 1] = describe(r.partition, r.offset, r.key, r.value) end
  end
  table.sort(found)
  table.sort(expected)
  found, expected = table.concat(found, ", "), table.concat(expected, ", ")
  if found ~= expected then fault("%s has {%s} instead of {%s}", reader, found, expected) end
end

steps.select = {
  weight = 2,
  draw = function(r) return draw.keyed(r, { readonly = r:chance(0.3) or nil }) end,
  run = function(world, step, topic)
    local found = world:call(step.process, "select", step)
    check(topic, "a reverse read", found.pages)
    check(topic, "a reverse read of a key", found.own_pages, step.key)
    check(topic, "a key's history", found.history, step.key)
  end,
}

return { steps = steps, remote = remote }
