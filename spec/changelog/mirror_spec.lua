-- Row mirrors between local stores.
local Connector = require "changelog.connector"
local cases = require "changelog.cases"
local crash_points = require "sediment.base.crash_points"
local disk = require "disk"
local scripts = require "scripts"
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"

local DAY, PLACEHOLDER, row = 86400000, Connector.PLACEHOLDER, Connector.row

describe("a row mirror", function()
  local source, target, connector

  local function create(config)
    config.retention_ms = -1
    source.topic = assert(source.store:topic("t", config))
    connector = Connector.new(source.topic, connector and connector.ms)
  end

  before_each(function()
    support.now = sediment.now()
    source, target, connector = sites.new(), sites.new(), nil
  end)

  after_each(function()
    crash_points.set("mirror.commit", nil)
    support.cleanup()
  end)

  local function mirror(options, id)
    options = options or {}
    options.changelog = "debezium"
    return table.concat(sites.mirror(source, target, id, options).warnings, "\n")
  end

  local function stop() return sites.stop(source, target, nil, { changelog = "debezium" }) end

  local function rows() return cases.rows_of(target.store, "t") end

  local function purge(site)
    local topic = assert((site or source).store:topic "t")
    for _ = 1, 3 do
      assert(topic:roll() and topic:compact())
      support.now = support.now + DAY
    end
  end

  it("equals a database that changes at random", function()
    for seed = 1, tonumber(os.getenv "ROW_SEEDS" or "20") do
      cases.history(source.store, target.store, "t" .. seed, seed, 6)
    end
  end)

  it("leaves deleted a row that the target's script has deleted", function()
    create { cleanup_policy = "compact" }
    connector:put("c", 1, "Ana")
    connector:put("c", 2, "Bo")
    mirror()
    local script = 'return { key = function(k) return k.key == "1" and "delete" or nil end }'
    assert(target.store:policy("p", script) and target.topic:alter { policy_script = "p" })
    purge(target)
    connector:put("u", 2, "Cy")
    purge(source)
    mirror()
    local users = assert(target.store:kv("t", { format = "json" }))
    assert.same({ 1, "Cy" }, { users:count(), users:get("2").name })
  end)

  it("restores a row whose deletion a rollback has undone, beside a script's deletion", function()
    local function reopen_source(command)
      assert(source.store:close())
      assert.equal(0, disk.run((command:gsub("@", source.path))))
      source.store = support.open(source.path)
      create { cleanup_policy = "compact" }
    end
    create { cleanup_policy = "compact" }
    for id, name in ipairs { "Ana", "Bo", "Cy" } do connector:put("c", id, name) end
    mirror()
    local script = 'return { key = function(k) return k.key == "1" and "delete" or nil end }'
    assert(target.store:policy("p", script))
    local topic = assert(target.store:topic "t")
    assert(topic:alter { policy_script = "p" } and topic:roll() and topic:compact())
    reopen_source "cp -a '@' '@.old'"
    connector:delete(2)
    mirror()
    reopen_source "rm -r '@' && mv '@.old' '@'"
    for _ = 1, 3 do connector:put("u", 3, "Di") end
    assert(source.topic:roll() and source.topic:compact { force = true })
    mirror()
    assert.equal("Bo", assert(target.store:kv("t", { format = "json" })):get("2").name)
  end)

  it("runs in one command, and fills a table for store:kv", function()
    create {}
    connector:put("c", 1, "Ana")
    local arguments = { "copy", "--changelog", "debezium", source.path, "t", target.path, "users" }
    local _, said, status = scripts.sediment("/", (table.unpack or unpack)(arguments))
    assert.equal(0, status, said)
    assert.equal("Ana", assert(target.store:kv("users", { format = "json" })):get("1").name)
  end)

  for name, case in pairs {
    ["an update"] = { function() connector:put("u", 1, "Bo", PLACEHOLDER) end, 1 },
    ["a new key"] = { function() connector:change_key(1, 2, "Bo", PLACEHOLDER) end, 2 },
    ["a truncation"] = { function() connector:truncate() end },
  } do
    it("applies a change that overlaps an incremental snapshot: " .. name, function()
      create {}
      connector:read_incrementally(1, "Ana", '"long"')
      mirror()
      case[1]()
      mirror()
      local id = case[2]
      assert.same(id and { [tostring(id)] = row(id, "Bo", '"long"') } or {}, rows())
    end)
  end

  it("skips a repeated update from before an incremental snapshot", function()
    create {}
    connector:put("c", 1, "Ana", '"long"')
    local repeated = connector:put("u", 1, "Bo", PLACEHOLDER)
    connector:put("u", 1, "Cy", '"longer"')
    connector:read_incrementally(1, "Cy", '"longer"')
    connector:deliver(repeated)
    mirror()
    assert.same({ ["1"] = row(1, "Cy", '"longer"') }, rows())
  end)

  it("keeps rows whose events the source has deleted", function()
    create {}
    connector:put("c", 1, "Ana", '"long"')
    mirror()
    assert(source.topic:delete_records(1))
    connector:put("u", 1, "Bo", PLACEHOLDER)
    assert.equal("", mirror())
    assert.same({ ["1"] = row(1, "Bo", '"long"') }, rows())
  end)

  it("warns for good once missed events are accepted, and deletes nothing", function()
    create { cleanup_policy = "compact,delete" }
    connector:put("c", 1, "Ana")
    mirror()
    connector:put("c", 2, "Bo")
    assert(source.topic:delete_records(2))
    assert.matches("may be incomplete", mirror { accept = stop() })
    assert.matches("may be incomplete", mirror())
    assert.same({ ["1"] = row(1, "Ana") }, rows())
  end)

  it("deletes a row whose tombstone was purged", function()
    create { cleanup_policy = "compact" }
    connector:put("c", 1, "Ana")
    connector:put("c", 2, "Bo")
    mirror()
    connector:delete(1)
    connector:put("u", 2, "Cy")
    purge()
    assert.equal("", mirror())
    assert.same({ ["2"] = row(2, "Cy") }, rows())
  end)

  it("deletes the rows that a recreated source lacks only after its snapshot", function()
    create {}
    connector:put("c", 1, "Ana")
    connector:put("c", 2, "Bo")
    mirror()
    assert(source.store:delete_topic "t")
    create {}
    connector:put("c", 3, "Cy")
    assert.matches("without a snapshot", mirror { accept = stop() })
    assert.same({ ["1"] = row(1, "Ana"), ["2"] = row(2, "Bo"), ["3"] = row(3, "Cy") }, rows())
    connector:snapshot { 2, 3 }
    assert.equal("", mirror())
    assert.same({ ["2"] = row(2, "n"), ["3"] = row(3, "n") }, rows())
  end)

  it("warns of the rows that a new snapshot lacks, until they are deleted", function()
    create { partitions = 3 }
    connector:snapshot { 1, 2, 3, 4 }
    connector:put("c", 5, "Ana")
    assert.equal("", mirror())
    connector:snapshot { 1, 3, 4, 5 }
    connector:put("c", 6, "Bo")
    for _ = 1, 2 do assert.matches("snapshot lacks some older rows %(1, .*key .2.%)", mirror()) end
    connector:delete(2)
    assert.equal("", mirror())
  end)

  it("warns once if an incremental snapshot reads rows again, until a complete one", function()
    create { partitions = 3 }
    for id = 1, 3 do connector:put("r", id, "Ana", nil, "incremental") end
    assert.equal("", mirror())
    for id = 1, 2 do connector:put("r", id, "Ana", nil, "incremental") end
    local _, logged = sites.mirror(source, target, nil, { changelog = "debezium" })
    assert.equal(1, select(2, logged:gsub("does not mark its end", "")))
    assert.matches("initial or blocking snapshot", mirror())
    connector:snapshot { 1, 2 }
    assert.matches("^a new snapshot lacks[^\n]*key .3.[^\n]*$", mirror())
    connector:delete(3)
    connector:put("r", 1, "Ana", nil, "incremental")
    assert.matches("does not mark its end", mirror())
  end)

  for _, name in ipairs { "__op", "__snapshot", "__source_snapshot" } do
    it("warns if a snapshot of flattened rows reads them again: " .. name, function()
      create {}
      local read, changed = "true", "false"
      if name == "__op" then read, changed = "r", "u" end
      local function send(id, marker)
        connector:send(connector:key(id), ('{"id":%d,"%s":"%s"}'):format(id, name, marker))
      end
      for id = 1, 2 do send(id, read) end
      send(1, changed)
      assert.equal("", mirror())
      for _ = 1, 2 do send(3, read) end
      assert.matches("does not mark its end", mirror())
    end)
  end

  for _, is_bare in ipairs { false, true } do
    it("warns while rows have old columns" .. (is_bare and ", without schemas" or ""), function()
      create { partitions = 3 }
      connector.is_bare = is_bare
      for id = 1, 3 do connector:put("c", id, "Ana") end
      connector.fields[1] = Connector.field("id", "int64")
      connector:put("u", 1, "Bo")
      assert.equal("", mirror())
      connector.fields[4] = Connector.field("age", "int32")
      connector:put("u", 1, "Bo", 'null,"age":1')
      for _ = 1, 2 do assert.matches("still have the old ones %(2, .*key .2.%)", mirror()) end
      connector:put("u", 2, "Bo", 'null,"age":1')
      connector:delete(3)
      assert.equal("", mirror())
    end)
  end

  for _, restarts in ipairs { false, true } do
    local suffix = restarts and ", over restarts" or ""
    local function put(...)
      connector:put(...)
      if restarts then mirror() end
    end

    it("warns while a row has the large value of a replaced column" .. suffix, function()
      create {}
      put("c", 1, "Ana", '"old"')
      connector.fields[4] = Connector.field("bio2", "string")
      put("u", 1, "Ana", PLACEHOLDER .. ',"bio2":"new"')
      connector.fields[4] = nil
      for _ = 1, 2 do put("u", 1, "Bo", PLACEHOLDER) end
      assert.matches("old ones %(1, .*key .1.%)", mirror())
      connector:snapshot { 1 }
      put("u", 1, "Cy", PLACEHOLDER)
      assert.equal("", mirror())
    end)

    it("warns of a large value of another type under a new key" .. suffix, function()
      create { partitions = 3 }
      put("c", 1, "Ana", '"{}"')
      connector.fields[3] = Connector.field("bio", "string", "io.debezium.data.Json")
      put("c", 9, "Bo", '"{}"')
      connector:change_key(9, 8, "Bo", PLACEHOLDER)
      for id = 1, 4 do connector:change_key(id, id + 1, "Ana", PLACEHOLDER) end
      assert.matches("old ones %(1, .*key .5.%)", mirror())
      put("u", 5, "Ana", '"[]"')
      assert.equal("", mirror())
    end)
  end

  it("names a rename as a reason why a large value is missing", function()
    create {}
    connector.is_bare = true
    connector:send(connector:key(1), connector:value("c", '{"id":1,"name":"Ana","cv":"long"}'))
    connector:put("u", 1, "Bo", PLACEHOLDER)
    assert.error_matches(mirror, "'bio'.*renamed")
  end)

  it("does not scan its target again once a warning is resolved", function()
    create {}
    connector:snapshot { 1, 2 }
    connector:snapshot { 1 }
    assert.matches("snapshot lacks", mirror())
    connector:delete(2)
    assert.equal("", mirror())
    local scan = spy.on(require "sediment.mirror.rows.writer", "scan")
    finally(function() scan:revert() end)
    mirror()
    assert.equal(0, #scan.calls)
  end)

  it("warns once of a default that may be NULL, unless the converter keeps NULL", function()
    create {}
    connector.fields[3] = '{"type":"string","optional":true,"default":"none","field":"bio"}'
    local function warns(bio)
      connector:put("c", 1, "Ana", bio)
      local _, logged = sites.mirror(source, target, nil, { changelog = "debezium" })
      return logged:find "'bio' has its default" ~= nil
    end
    assert.same({ false, true, false }, { warns '"a"', warns '"none"', warns '"none"' })
    source, target = sites.new(), sites.new()
    connector.topic = assert(source.store:topic("t", { retention_ms = -1 }))
    assert.same({ false, false }, { warns "null", warns '"none"' })
  end)

  it("warns of a moved key's event that is older than a purged tombstone", function()
    create { partitions = 2 }
    connector.is_held = true
    local late = connector:put("c", 1, "Ana")
    connector.is_held, late.partition = false, 1 - late.partition
    connector:delete(1)
    connector:put("c", 2, "Bo")
    assert.equal("", mirror())
    purge(target)
    connector:deliver(late)
    assert.matches("deleted rows may have returned", mirror())
  end)

  it("warns if the source may have purged a tombstone under a new key type", function()
    create { cleanup_policy = "compact" }
    connector:put("c", 1, "Ana")
    connector:widen()
    connector:delete(1)
    connector:put("c", 2, "Bo")
    assert.equal("", mirror())
    purge()
    target = sites.new()
    assert.matches("deleted rows may have returned", mirror())
    connector:snapshot { 2 }
    assert.matches("^a new snapshot lacks[^\n]*$", mirror())
  end)

  it("replaces the placeholder of an array of decimals", function()
    create {}
    connector.fields[3] = ('{"type":"array","field":"bio","items":%s}'):format(
      Connector.field("", "bytes", "org.apache.kafka.connect.data.Decimal", '{"scale":"2"}'))
    local base64 = require("sediment.format.binary").formats.base64.text
    local items = PLACEHOLDER:sub(2, -2):gsub(".", function(c) return ',"' .. base64(c) .. '"' end)
    connector:put("c", 1, "Ana", '["AeJA"]')
    connector:put("u", 1, "Bo", "[" .. items:sub(2) .. "]")
    mirror()
    assert.same({ ["1"] = row(1, "Bo", '["1234.56"]') }, rows())
  end)

  it("replaces a custom placeholder, and then stores the default one as a value", function()
    create {}
    connector.fields[3] = Connector.field("bio", "string", "io.debezium.data.Json")
    connector:put("c", 1, "Ana", '"[1]"')
    connector:put("u", 1, "Bo", '"n/a"')
    connector:put("u", 2, PLACEHOLDER:sub(2, -2))
    local expected = { ["1"] = row(1, "Bo", "[1]"), ["2"] = row(2, PLACEHOLDER:sub(2, -2)) }
    mirror { placeholder = "n/a" }
    assert.same(expected, rows())
    local _, said, status = scripts.sediment("/", "copy", "--changelog", "debezium",
      "--placeholder", "hex:6E2f61", source.path, "t", target.path, "users")
    assert.equal(0, status, said)
    assert.same(expected, cases.rows_of(target.store, "users"))
  end)

  it("rejects a malformed placeholder, and one without a changelog", function()
    create {}
    for _, bad in ipairs { "", "hex:", "hex:abc", "hex:zz" } do
      assert.error_matches(function() mirror { placeholder = bad } end, "placeholder: .* expected")
    end
    local _, said, status =
      scripts.sediment("/", "copy", "--placeholder", "x", source.path, "t", target.path, "t")
    assert.same({ 2, true }, { status, said:find "placeholder requires %-%-changelog" ~= nil })
    assert.error_matches(function() sites.mirror(source, target, nil, { placeholder = "x" }) end,
      "requires the option changelog")
  end)

  it("stops at a placeholder that it cannot replace, or makes a dead letter", function()
    create {}
    connector:put("c", 1, "Ana")
    connector:put("u", 2, "Bo", PLACEHOLDER)
    connector:put("c", 3, "Cy")
    assert.error_matches(mirror, "t%-0@1: the column 'bio'.*REPLICA IDENTITY FULL")
    assert.same({ ["1"] = row(1, "Ana") }, rows())
    mirror { dead_letter = "dead" }
    assert.same({ ["1"] = row(1, "Ana"), ["3"] = row(3, "Cy") }, rows())
    assert.equal(connector.records[2].value, select(3, target.store:topic("dead"):records()()))
  end)

  it("does not fill a placeholder from a row that compaction may have outdated", function()
    create { cleanup_policy = "compact" }
    connector:put("c", 1, "Ana", '"old"')
    mirror()
    connector:put("u", 1, "Ana", '"new"')
    connector:put("u", 1, "Bo", PLACEHOLDER)
    purge()
    assert.error_matches(mirror, "REPLICA IDENTITY FULL")
  end)

  it("nor from such a row under its old key", function()
    create { cleanup_policy = "compact" }
    connector:put("c", 1, "Ana", '"old"')
    mirror()
    connector:put("u", 1, "Ana", '"new"')
    connector:change_key(1, 2, "Ana", PLACEHOLDER)
    purge()
    assert.error_matches(mirror, "REPLICA IDENTITY FULL")
  end)

  it("fills it across a gap if the source still has the row", function()
    create { cleanup_policy = "compact" }
    connector:put("c", 1, "Ana", '"long"')
    for _ = 1, 2 do connector:put("c", 2, "Bo") end
    purge()
    connector:put("u", 1, "Cy", PLACEHOLDER)
    mirror()
    assert.equal(row(1, "Cy", '"long"'), rows()["1"])
  end)

  it("does not fill it after a dead letter of that row", function()
    create {}
    connector:put("c", 1, "Ana", '"old"')
    connector:send(connector:key(1), "not an event")
    mirror { dead_letter = "dead" }
    connector:put("u", 1, "Bo", PLACEHOLDER)
    connector:put("u", 1, "Cy", '"new"')
    connector:put("u", 1, "Di", PLACEHOLDER)
    mirror { dead_letter = "dead" }
    assert.same({ row(1, "Di", '"new"'), 2 }, { rows()["1"], target.store:topic("dead"):latest() })
  end)

  it("tells events from notices, rows and other tools' envelopes", function()
    create {}
    local audit = '{"id":1,"op":"d","before":"a","after":"b"}'
    connector:send(connector:key(1), audit)
    connector:send('{"id":"server"}', '{"ts_ms":1}')
    mirror()
    assert.same({ ["1"] = audit }, rows())
    connector:send(connector:key(1), '{"before":{"id":1},"after":null}')
    assert.error_matches(mirror, "no field 'op'")
  end)

  it("sends a row that is too large to the dead letters", function()
    create {}
    assert(target.store:topic("t", { cleanup_policy = "compact", max_message_bytes = 1000 }))
    for id = 1, 5 do connector:put("c", id, id == 3 and ("x"):rep(2000) or "n") end
    connector:put("u", 4, "m", PLACEHOLDER)
    mirror { dead_letter = "dead" }
    assert.same({ nil, row(4, "m") }, { rows()["3"], rows()["4"] })
    assert.equal(1, target.store:topic("dead"):latest())
  end)

  it("repeats a truncation after a crash, and skips older rows that arrive later", function()
    create { partitions = 2 }
    for id = 1, 4 do connector:put("c", id, "old") end
    connector.is_held = true
    local late = connector:put("c", 5, "late")
    connector.is_held, connector.is_one_transaction = false, true
    connector:truncate(1)
    connector:put("c", 2, "new")
    local commits = 0
    crash_points.set("mirror.commit", function()
      commits = commits + 1
      if commits % 3 == 0 and commits < 10 then error({ message = "crash", code = "io" }) end
    end)
    mirror()
    connector:deliver(late)
    mirror()
    assert.same({ ["2"] = row(2, "new") }, rows())
  end)

  it("follows a new server whose log positions begin again", function()
    create {}
    connector:truncate()
    mirror()
    connector.lsn, connector.ms = 8, connector.ms + 60000
    connector:put("c", 1, "Ana")
    mirror()
    assert.same({ ["1"] = row(1, "Ana") }, rows())
  end)

  it("accepts flattened rows", function()
    create {}
    for _, record in ipairs {
      { 1, '{"id":1,"op":"x","__deleted":"false"}' }, { 2, '{"id":2}' }, { 3, '{"id":3}' },
      { 2, '{"id":2,"__deleted":"true"}' }, { 3 },
    } do
      connector:send(connector:key(record[1]), record[2])
    end
    mirror()
    assert.same({ ["1"] = '{"id":1,"op":"x"}' }, rows())
  end)

  it("deletes a flattened row that only __op marks as deleted", function()
    create {}
    for _, op in ipairs { "c", "d" } do
      connector:send(connector:key(1), ('{"id":1,"__op":"%s"}'):format(op))
    end
    connector:send(connector:key(2), '{"id":2,"__op":"d","__deleted":"false"}')
    mirror()
    assert.same({ ["2"] = '{"id":2,"__op":"d"}' }, rows())
  end)

  it("stores a flattened row whose columns are named op, before and after", function()
    create {}
    local expected = {}
    for id, op in ipairs { "c", "d", "t", "m", "d" } do
      expected[tostring(id)] = ('{"op":"%s","before":null,"after":null,"__op":"c"}'):format(op)
      connector:send(connector:key(id), expected[tostring(id)])
    end
    connector:send(connector:key(5), '{"op":"d","before":null,"after":null,"ts_ms":1}')
    expected["5"] = nil
    mirror()
    assert.same(expected, rows())
  end)

  for partitions = 1, 2 do
    it("warns until a snapshot if a key changes to one in use: " .. partitions, function()
      create { partitions = partitions }
      connector:snapshot { 1, 2 }
      assert.equal("", mirror())
      connector:change_key(1, 2, "n")
      connector:change_key(2, 3, "n")
      for _ = 1, 2 do assert.matches("deferrable", mirror()) end
      connector:advance()
      connector:snapshot { 2, 3 }
      assert.equal("", mirror())
      assert.same({ ["2"] = row(2, "n"), ["3"] = row(3, "n") }, rows())
    end)
  end

  it("does not warn of that if a blocking snapshot has read the row at its new key", function()
    create {}
    connector:snapshot { 1 }
    assert.equal("", mirror())
    connector:change_key_during_snapshot(1, 2)
    assert.equal("", mirror())
    assert.same({ ["2"] = row(2, "n") }, rows())
  end)

  it("does not warn of that if compaction has removed the key's deletion", function()
    create { cleanup_policy = "compact" }
    connector:snapshot { 1, 2 }
    mirror()
    connector:delete(2)
    connector:change_key(1, 2, "Ana")
    purge()
    assert.equal("", mirror())
  end)

  it("reports an unknown type once", function()
    create {}
    connector.fields[2] = Connector.field("name", "string", "com.example.Name")
    for id = 1, 2 do connector:put("c", id, "Ana") end
    local _, logged = sites.mirror(source, target, nil, { changelog = "debezium" })
    assert.equal(1, select(2, logged:gsub("com.example.Name", "")))
  end)

  it("truncates only its own rows in a shared topic", function()
    create {}
    assert(target.store:topic("t", { cleanup_policy = "compact" }):append("other", "v"))
    connector:put("c", 1, "Ana")
    connector:truncate()
    mirror(nil, "shard")
    assert.same({ other = "v" }, rows())
  end)

  describe("stops", function()
    before_each(function()
      create {}
      connector:put("c", 1, "Ana")
    end)

    it("at Avro's JSON encoding", function()
      connector.is_bare = true
      connector:send(connector:key(2), connector:value("c", '{"d.t.Value":{"id":2}}'))
      assert.error_matches(mirror, "Avro's JSON encoding")
    end)

    it("at a value that could be an event or a flattened row", function()
      connector:send(connector:key(2), '{"op":"c","before":null,"after":{"id":2},"tenant":"x"}')
      connector:send(connector:key(2), '{"op":"d","before":{"id":2},"after":null,"tenant":"x"}')
      connector:send(connector:key(1), '{"op":"d","before":null,"after":null,"tenant":"x"}')
      assert.error_matches(mirror, "t%-0@3: .*event or a flattened row.*add%.fields=op")
    end)

    it("at a table without a key", function()
      connector:send(nil, connector:value("c", row(2, "Bo")))
      assert.error_matches(mirror, "message.key.columns")
    end)

    it("at another primary key, but not at a renamed one", function()
      connector.key_fields = { Connector.field("no", "int32") }
      connector:send(connector:key '{"no":1}', connector:value("u", '{"no":1,"name":"Bo"}'))
      mirror()
      assert.same({ ["1"] = '{"no":1,"name":"Bo"}' }, rows())
      connector.key_fields = { Connector.field("name", "string") }
      connector:send(connector:key '{"name":"Bo"}', connector:value("u", '{"no":1,"name":"Bo"}'))
      assert.error_matches(mirror, "primary key has changed from %(no%) to %(name%)")
    end)

    it("at an update that changes the key, but not at one whose old row lacks it", function()
      local function update(old, id)
        local value = connector:value("u", row(id, "Bo")):gsub('"before":null', '"before":' .. old)
        connector:send(connector:key(id), value)
      end
      for _, old in ipairs { '{"id":1}', '{"id":null}', '{"name":"Ana"}' } do update(old, 1) end
      update('{"id":7}', 3) -- No row is left behind.
      mirror()
      update('{"id":1}', 2)
      assert.error_matches(mirror, "t%-0@5: the update changes the primary key from .1. to .2.")
    end)

    it("at an update that changes the key and is sent under the old one", function()
      local function update(old, new)
        connector:send(connector:key(1), ('{"op":"u","before":%s,"after":%s}'):format(old, new))
      end
      update('{"id":"1"}', '{"id":"1"}') -- The key is encoded unlike its column.
      for _, new in ipairs { '{"id":1}', '{"id":null}', "{}" } do update('{"id":1}', new) end
      mirror()
      update('{"id":1}', '{"id":2}')
      assert.error_matches(mirror, "t%-0@5: the update changes the primary key from .1. to .2.")
    end)

    it("at a truncation among several tables", function()
      connector.table = "other"
      connector:truncate()
      assert.error_matches(mirror, "other tables' rows")
    end)

    it("at the rows of another store", function()
      mirror()
      source = sites.new()
      create {}
      connector:put("r", 2, "Bo", nil, "last")
      assert.error_matches(mirror, "rows of another store")
      assert.same({ ["1"] = row(1, "Ana") }, rows())
    end)

    it("at a target that deletes by time", function()
      assert(target.store:topic("t", {}))
      assert.error_matches(mirror, "needs cleanup.policy=compact")
    end)

    it("at a target that has gained partitions", function()
      mirror()
      assert(target.topic:alter { partitions = 2 })
      assert.error_matches(mirror, "has gained partitions")
    end)

    it("at the progress of a plain mirror, as that does at its own", function()
      mirror()
      assert.error_matches(function() sites.mirror(source, target) end, "with the option changelog")
    end)
  end)
end)
