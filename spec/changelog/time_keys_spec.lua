-- Row mirrors of a MySQL table whose key has a TIMESTAMP, which Debezium spells in two ways.
local Connector = require "changelog.connector"
local Random = require "lifecycle.random"
local cases = require "changelog.cases"
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"

local ZONED = "io.debezium.time.ZonedTimestamp"

local function time(seconds) return "2024-03-01T10:00:" .. seconds .. "Z" end

describe("a row mirror with a time in its key", function()
  local source, target, connector

  local function begin(partitions)
    support.now = sediment.now()
    source, target = sites.new(), sites.new()
    source.topic = assert(source.store:topic("t", { partitions = partitions, retention_ms = -1 }))
    connector = Connector.new(source.topic)
    connector.key_fields = { Connector.field("at", "string", ZONED) }
  end
  after_each(support.cleanup)

  local function send(op, key, value, p)
    connector:advance()
    local event = ('{"before":null,"after":%s,"op":"%s","source":{"ts_ms":%.0f,"db":"d",'
      .. '"table":"t","file":"binlog.000001","pos":%d,"row":0}}'):format(
      op == "d" and "null" or ('{"v":%d}'):format(value), op, connector.ms, connector.lsn)
    if not key:find "^{" then key = ('{"at":"%s"}'):format(time(key)) end
    connector:send(connector:key(key), event, nil, p)
    if op == "d" then connector:send(connector:key(key), nil, nil, p) end
  end

  local function rows()
    assert.same({}, sites.mirror(source, target, nil, { changelog = "debezium" }).warnings)
    return cases.rows_of(target.store, "t")
  end

  it("has each row under the spelling of its last event", function()
    begin(1)
    for _, seconds in ipairs { "00.1", "10", "20.12" } do send("r", seconds, 0) end
    assert.equal('{"v":0}', rows()[time "10"])
    send("u", "00.100", 1)
    send("d", "10.000")
    assert.same({ [time "00.100"] = '{"v":1}', [time "20.12"] = '{"v":0}' }, rows())
    send("r", "00.1", 2)
    assert.same({ [time "00.1"] = '{"v":2}', [time "20.12"] = '{"v":0}' }, rows())
  end)

  it("writes no tombstone for a spelling that has no row", function()
    begin(1)
    send("r", "00.1", 0)
    send("c", "01.100", 0)
    rows()
    assert.equal(2, target.store:topic("t"):latest())
  end)

  it("respells only the times among several columns", function()
    begin(1)
    table.insert(connector.key_fields, Connector.field("to", "string", ZONED))
    table.insert(connector.key_fields, Connector.field("text", "string"))
    local function key(at, to, text)
      return ('{"at":"%s","to":"%s","text":"%s"}'):format(time(at), time(to), time(text))
    end
    local short, long, other = key("00.1", "01", "02.1"), key("00.100", "01.000000", "02.1"),
      key("00.100", "01.000000", "02.10")
    send("r", short, 0)
    send("c", other, 0)
    assert.same({ [short] = '{"v":0}', [other] = '{"v":0}' }, rows())
    send("u", long, 1)
    assert.same({ [long] = '{"v":1}', [other] = '{"v":0}' }, rows())
    send("r", short, 2)
    assert.same({ [short] = '{"v":2}', [other] = '{"v":0}' }, rows())
  end)

  it("equals a random history whose spellings are in different partitions", function()
    for seed = 1, 10 do
      begin(3)
      local random, expected = Random.new(seed), {}
      for step = 1, 60 do
        local short = ("%02d.5"):format(random:int(0, 5))
        local long = short .. "00"
        local has_row = expected[time(short)] or expected[time(long)]
        local op = random:pick(has_row and { "r", "u", "d" } or { "r", "c" })
        local key = op == "r" and short or long
        send(op, key, step)
        expected[time(short)], expected[time(long)] = nil, nil
        if op ~= "d" then expected[time(key)] = ('{"v":%d}'):format(step) end
        if step % 15 == 0 then assert.same(expected, rows(), "seed " .. seed) end
      end
    end
  end)

  it("finds nothing to repair when it compares both sides", function()
    begin(1)
    assert(source.topic:alter { cleanup_policy = "compact" })
    send("r", "00.1", 0)
    send("u", "00.100", 1)
    send("c", "01.234", 0)
    rows()
    -- Compaction removes the last mirrored record, so the mirror cannot verify its source.
    send("u", "01.234", 1)
    assert(source.topic:roll() and source.topic:compact())
    local _, logged = sites.mirror(source, target, nil, { changelog = "debezium" })
    assert.not_matches("differ", logged)
    assert.same({ [time "00.100"] = '{"v":1}', [time "01.234"] = '{"v":1}' }, rows())
  end)
end)
