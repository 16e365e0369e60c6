-- The keys, values and topics that the rows use. Keys have 16 bytes, and values are JSON of 100.
local inputs = {}

inputs.STORE = "store"
inputs.KEYS = 2000
inputs.TIME_MS = os.time() * 1000

local seed = 1

---@return integer number from 1 to `limit`, in the same sequence on every Lua
function inputs.random(limit)
  seed = seed * 48271 % 2147483647
  return seed % limit + 1
end

function inputs.key(number) return ("user:%011d"):format(number) end

local VALUE = '{"id":%d,"name":"n%09d","score":%d,"country":"PT","active":true,"note":"note-%09d"}'

function inputs.value(number)
  return VALUE:format(1000000 + number, number * 7919, 1000 + number % 9000, number)
end

-- A background thread would take over a share of the work that depends on the machine's load.
function inputs.open(scheduler)
  local options = { background = false, scheduler = scheduler }
  return assert(require("sediment").open(inputs.STORE, options))
end

function inputs.compacted_topic(store, name, partitions)
  return assert(store:topic(name, { cleanup_policy = "compact", partitions = partitions }))
end

--- Appends `count` records, whose keys repeat after `KEYS` of them.
function inputs.fill(topic, count)
  for i = 1, count do
    assert(topic:append(inputs.key(i % inputs.KEYS + 1), inputs.value(i)))
  end
  return topic
end

--- Creates the topic "t" with one record of each key, and compacts it.
function inputs.clean_topic(store)
  local topic = inputs.fill(inputs.compacted_topic(store, "t", 1), inputs.KEYS)
  assert(topic:roll())
  assert(topic:compact { force = true })
end

-- Returns the changes of a table in log order. A third are superseded, and 5% are tombstones.
local function history()
  local count = math.floor(inputs.KEYS / (1 - 1 / 3 - 0.05))
  local deletions = math.floor(count * 0.05)
  local keys, changes = inputs.KEYS + deletions, {}
  local function add(key) table.insert(changes, inputs.random(#changes + 1), { key = key }) end
  for key = 1, keys do add(key) end
  for key = inputs.KEYS + 1, keys do add(key) end
  while #changes < count do add(inputs.random(keys)) end

  local last_position = {}
  for position, change in ipairs(changes) do last_position[change.key] = position end
  for position, change in ipairs(changes) do
    change.is_tombstone = change.key > inputs.KEYS and position == last_position[change.key]
  end
  return changes
end

--- Creates the topic "t" with a changelog that leaves `KEYS` keys.
---@param shape { partitions: integer, grown_from: integer? } it grows after half of the records
function inputs.changelog(store, shape)
  local topic = inputs.compacted_topic(store, "t", shape.grown_from or shape.partitions)
  local changes = history()
  for i, change in ipairs(changes) do
    if shape.grown_from and i == math.floor(#changes / 2) then
      assert(topic:alter { partitions = shape.partitions })
    end
    local value = not change.is_tombstone and inputs.value(i) or nil
    local options = { timestamp = inputs.TIME_MS - #changes + i }
    assert(topic:append(inputs.key(change.key), value, options))
  end
end

--- Returns a function that calls `operation(key, value, i)` for each of `count` keys.
function inputs.for_each_key(count, operation)
  local keys, values = {}, {}
  for i = 1, count do keys[i], values[i] = inputs.key(i), inputs.value(i) end
  return function()
    for i = 1, count do assert(operation(keys[i], values[i], i)) end
    return count
  end
end

return inputs
