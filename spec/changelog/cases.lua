-- A row mirror between any two kinds of store equals a database that changes at random.
local Connector = require "changelog.connector"
local Database = require "changelog.database"
local assert = require "luassert"
local sediment = require "sediment"

local cases = {}

function cases.rows_of(store, name)
  local state, rows = assert(store:table(name)), {}
  for key, value in state:pairs() do rows[key] = value end
  state:close()
  return rows
end

--- `from` and `to` are stores.
function cases.history(from, to, name, seed, rounds)
  local topic = assert(from:topic(name, { partitions = 1 + seed % 3, retention_ms = -1 }))
  local database = Database.new(Connector.new(topic), seed * 7919)
  database.truncates, database.moves, database.connector.is_bare = true, true, seed % 5 == 0
  local options = {
    source = from, target = to, topic = name, target_topic = name .. "-rows", linger_ms = 0,
    changelog = "debezium",
  }
  local mirror
  for round = 1, rounds do
    for _ = 1, database:random(60) do database:change() end
    if database:random(4) == 1 then database:repeat_events() end
    if database:random(10) == 1 and from ~= to then
      assert(topic:alter { partitions = topic:partitions() + 1 })
      mirror = mirror and mirror:close() and nil
    end
    mirror = mirror or assert(sediment.mirror(options))
    local done, message = mirror:wait(120000)
    local warnings = mirror:stats().warnings
    if not done or round == rounds or database:random(2) == 1 then
      mirror = mirror:close() and nil
    end
    assert(done, ("seed %d, round %d: %s"):format(seed, round, tostring(message)))
    assert.same({}, warnings)
    assert.same(database:select(), cases.rows_of(to, options.target_topic),
      ("seed %d, round %d"):format(seed, round))
  end
end

return cases
