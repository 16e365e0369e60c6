-- `produce --changelog debezium` on dumps with keys and schemas.
local Connector = require "changelog.connector"
local Database = require "changelog.database"
local cases = require "changelog.cases"
local disk = require "disk"
local scripts = require "scripts"
local sites = require "mirror.sites"
local support = require "support"

local row = Connector.row

describe("produce --changelog", function()
  local site, connector

  before_each(function()
    site, connector = sites.new { cleanup_policy = "compact" }, Connector.new()
  end)
  after_each(support.cleanup)

  local function produce(...)
    local file = site.path .. ".jsonl"
    disk.write(file, connector:dump())
    local _, said, status = scripts.sediment("/", "produce", "t", file, "--store", site.path,
      "--changelog", "debezium", ...)
    os.remove(file)
    return said, status
  end

  local function loads(expected, ...)
    local said, status = produce(...)
    assert.equal(0, status, said)
    assert.same(expected, cases.rows_of(site.store, "t"))
    return said
  end

  it("converts columns and keys only on request, and otherwise names them", function()
    local field = Connector.field("id", "bytes", "org.apache.kafka.connect.data.Decimal",
      '{"scale":"2"}')
    connector.key_fields, connector.fields = { field }, { field }
    connector:send(connector:key '{"id":"AeJA"}', connector:value("c", '{"id":"AeJA"}'))
    local raw = { AeJA = '{"id":"AeJA"}' }
    assert.matches("the columns id are stored as", loads(raw, "--key", "id"))
    assert.not_matches("warning", loads(raw, "--types", "raw"))
    raw["1234.56"] = '{"id":"1234.56"}'
    assert.not_matches("warning", loads(raw, "--types", "logical"))
    assert.not_matches("warning", loads(raw, "--types", "logical", "--key", "id"))
  end)

  it("takes an unchanged value from the earlier row, also under its old key", function()
    connector:put("c", 1, "Ana", '"long"')
    connector:put("u", 1, "Bo", Connector.PLACEHOLDER)
    connector:change_key(1, 2, "Bo", Connector.PLACEHOLDER)
    assert.not_matches("warning", loads { ["2"] = row(2, "Bo", '"long"') })
  end)

  it("warns of a large value from a row that an earlier load stored with other columns", function()
    connector.is_bare = true
    connector:put("c", 1, "Ana", '"old","bio2":"new"')
    connector:put("c", 2, "Bo", '"new"')
    produce()
    connector.records = {}
    connector:put("u", 2, "Cy", Connector.PLACEHOLDER)
    assert.not_matches("warning", (produce()))
    connector:put("u", 1, "Cy", Connector.PLACEHOLDER)
    assert.matches("large value may be that of an old column", (produce()))
  end)

  it("warns of a large value from before a change of its type, also with --value", function()
    connector:put("c", 1, "Ana", '"{ }"')
    connector.fields[3] = Connector.field("bio", "string", "io.debezium.data.Json")
    connector:put("u", 1, "Bo", Connector.PLACEHOLDER)
    assert.matches("an old column", (produce()))
    assert.matches("an old column", (produce("--value", "bio")))
    assert.not_matches("an old column", (produce("--value", "name")))
  end)

  it("replaces a custom placeholder, and names it if it cannot", function()
    connector:put("c", 1, "Ana", '"long"')
    connector:put("u", 1, "Bo", '"100%"')
    connector:put("u", 2, "Cy", '"100%"')
    local expected = { ["1"] = row(1, "Bo", '"long"'), ["2"] = row(2, "Cy", '"100%"') }
    assert.matches("the placeholder 100%% instead", loads(expected, "--placeholder", "100%"))
    assert.equal(2, select(2, produce("--placeholder", "hex:1")))
  end)

  it("deletes a flattened row that only __op marks as deleted", function()
    for _, op in ipairs { "c", "d" } do
      connector:send(connector:key(1), ('{"id":1,"__op":"%s"}'):format(op))
    end
    loads {}
    loads({}, "--key", "id")
  end)

  it("stores a flattened row whose columns are named like an event's fields", function()
    local expected = {
      ["1"] = '{"id":1,"op":"d","before":null,"after":null,"__op":"c"}',
      ["2"] = '{"id":2,"op":"m","message":"hello"}',
    }
    for id = 1, 2 do connector:send(connector:key(id), expected[tostring(id)]) end
    connector:send(connector:key(3), '{"op":"m","after":null,"message":{"prefix":"p"}}')
    loads(expected)
    connector:send(connector:key(1), '{"op":"d","before":null,"after":null,"tenant":"x"}')
    local said, status = produce()
    assert.matches("line 4: .*event or a flattened row", said)
    assert.equal(1, status)
  end)

  it("deletes the old key of an update, in whichever partition its row is", function()
    connector.count = 2
    for id = 1, 2 do connector:put("c", id, "Ana").partition = id - 1 end
    for id = 1, 2 do
      connector:advance()
      local value = connector:value("u", row(id + 2, "Ana"))
        :gsub('"before":null', '"before":' .. row(id, "Ana"))
      connector:send(connector:key(id + 2), value, nil, 2 - id)
    end
    local expected = { ["3"] = row(3, "Ana"), ["4"] = row(4, "Ana") }
    loads(expected)
    loads(expected, "--key", "id")
  end)

  it("moves a row whose update is sent under its old key", function()
    connector:put("c", 1, "Ana", '"long"')
    connector:advance()
    local value = connector:value("u", row(2, "Bo", Connector.PLACEHOLDER))
      :gsub('"before":null', '"before":{"id":1}')
    connector:send(connector:key(1), value)
    loads { ["2"] = row(2, "Bo", '"long"') }
  end)

  it("warns if a key changes to one in use, but not when it loads a change again", function()
    connector:put("c", 1, "Ana")
    connector:change_key(1, 2, "Ana")
    for _ = 1, 2 do assert.not_matches("warning", loads { ["2"] = row(2, "Ana") }) end
    connector.records = {}
    connector:put("c", 1, "Bo")
    connector:change_key(1, 2, "Bo")
    connector:change_key(2, 3, "Ana")
    assert.matches("line 4: [^\n]*deferrable", (produce()))
  end)

  it("keeps the earlier value of a single column", function()
    connector:put("c", 1, "Ana", '"long"')
    connector:put("u", 1, "Bo", Connector.PLACEHOLDER)
    assert.not_matches("warning", loads({ ["1"] = "long" }, "--value", "bio"))
  end)

  it("finds earlier rows, and truncates, under a key format", function()
    connector:put("c", 2, "Cy")
    connector:truncate()
    connector:put("c", 1, "Ana", '"TURFeQ=="')
    connector:put("u", 1, "Bo", Connector.PLACEHOLDER)
    loads({ ["\0\0\0\1"] = "MDEy" }, "--value=bio", "--key-format=int32", "--value-format=base64")
  end)

  it("reads events whose schema describes only a part of them", function()
    for id, schema in ipairs { '{"type":"struct"}', '{"type":"struct","fields":[]}' } do
      local event = ('{"before":null,"after":{"id":%d},"op":"c"}'):format(id)
      connector:send(connector:key(id), ('{"schema":%s,"payload":%s}'):format(schema, event))
    end
    loads({ ["1"] = '{"id":1}', ["2"] = '{"id":2}' }, "--key", "id")
  end)

  it("applies tombstones that stand alone", function()
    local kept = '{"id":2,"status":"END","payload":null}'
    connector:send(connector:key(1), nil)
    connector:send(connector:key(2), kept)
    for _, options in ipairs { {}, { "--key", "id" } } do
      assert(site.topic:append("1", "v"))
      loads({ ["2"] = kept }, (table.unpack or unpack)(options))
    end
  end)

  it("does not apply another table's tombstone, and warns of one that it cannot match", function()
    connector:put("c", 1, "Ana")
    connector:send((connector:key(1):gsub("t%.Key", "other.t.Key")), nil)
    loads({ ["1"] = row(1, "Ana") }, "--table", "public.t")
    connector = Connector.new()
    connector:send("1", nil)
    assert.matches("omit %-%-key", loads({ ["1"] = row(1, "Ana") }, "--key", "id"))
  end)

  it("gives the database's rows from a dump of several partitions", function()
    for seed = 1, 6 do
      site, connector = sites.new { cleanup_policy = "compact" }, Connector.new()
      local database = Database.new(connector, seed * 7919)
      connector.count, database.truncates, database.moves, database.is_full = 3, true, true, true
      for _ = 1, 150 do database:change() end
      loads(database:select())
    end
  end)

  it("rejects the columns of --key in another order than the topic's", function()
    connector:put("c", 1, "Ana")
    local rows = { ['{"id":1,"name":"Ana"}'] = row(1, "Ana") }
    loads(rows, "--key=id,name")
    assert.matches("a row would have two keys", (produce "--key=name,id"))
    loads(rows, "--key=id,name")
  end)

  it("warns of rows that a snapshot lacks, of changed columns and of defaults", function()
    connector:snapshot { 1, 2 }
    for _ = 1, 2 do assert.not_matches("warning", (produce())) end
    connector.records = {}
    connector:snapshot { 1 }
    assert.matches("snapshot lacks older rows.*key .2", (produce()))
    connector.records = {}
    connector.fields[4] = '{"type":"int32","optional":true,"default":0,"field":"age"}'
    connector:put("u", 1, "Bo", 'null,"age":0')
    assert.matches("columns have changed.*'age' has its default.*ExtractNew", (produce()))
  end)

  it("warns if partitions were added among more keys than it remembers", function()
    connector.is_bare, connector.count = true, 2
    for id = 1, 10100 do connector:put("c", id, "n") end
    assert.not_matches("warning", (produce "--key=id"))
    connector.count = 3
    for id = 1, 20 do connector:put("u", id, "m") end
    assert.matches("too many keys to order", (produce "--key=id"))
  end)

  it("orders a truncation among more rows than it remembers, or fails", function()
    connector.is_bare, connector.count = true, 2
    local function send(id)
      connector:send(connector:key(id), connector:value("c", "{}"), nil, 0)
    end
    send(0)
    local truncation = connector:truncate(1)
    for id = 1, 11000 do
      connector:advance()
      send(id)
    end
    assert.matches("a truncation deleted 1 key\n", (produce()))
    truncation.value = truncation.value:gsub("1700000000001", "1700000000002")
    assert.matches("cannot tell which", (produce()))
  end)
end)
