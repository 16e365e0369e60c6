-- A database whose events go to a store of their own, and a row mirror of those that is killed.
-- Its table is then mirrored on, and must equal the database there too.
local Connector = require "changelog.connector"
local Database = require "changelog.database"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

function remote.send_events(worker, request)
  worker.using("events", false, function(store)
    local config = { partitions = 2, retention_ms = -1 }
    local connector = Connector.new(worker.must(store:topic("events", config)))
    for _, record in ipairs(request.records) do connector:deliver(record) end
  end)
end

function remote.compact_rows(worker)
  worker.using("rows", false, function(store)
    local topic = store:topic "rows"
    if topic then worker.must(topic:roll() and topic:compact()) end
  end)
end

local function compare(world, path, rows)
  local values = world:read_store(path).rows.values
  for key, row in pairs(rows) do
    if values[key] ~= row then fault("row %s in %s is %s, not %s", key, path, values[key], row) end
  end
  for key in pairs(values) do
    if not rows[key] then fault("%s has kept the row %s", path, key) end
  end
end

steps.row_mirror = {
  weight = 2, catches_up = true,
  draw = function(r)
    return { changes = r:int(1, 30), crash = draw.crash(r, 15), compact = r:chance(0.3) or nil }
  end,
  run = function(world, step)
    local database = world.outside.database or Database.new(Connector.new(), 7919)
    world.outside.database, database.truncates, database.connector.count = database, true, 2
    database.rereads = true
    -- This process does not load the product, and a custom partitioner is the harder case.
    function database.connector.place(_, key, count)
      return tonumber(key:match "(%d+)}}$") % count
    end
    for _ = 1, step.changes or 1 do database:change() end
    world:call("observer", "send_events", { records = database.connector.records })
    database.connector.records = {}
    local arguments = { "copy", "--changelog", "debezium", "events", "events", "rows", "rows" }
    if not world:command(arguments, false, step.crash) then return end
    if step.compact then world:call("observer", "compact_rows", {}) end
    world:command { "copy", "--source-id", "rows", "rows", "rows", "rows-replica" }
    for _, path in ipairs { "rows", "rows-replica" } do compare(world, path, database:select()) end
  end,
}

return { steps = steps, remote = remote }
