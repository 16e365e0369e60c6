-- The formats connect and debezium.
local commands = require "commands"
local scripts = require "scripts"
local support = require "support"

local function struct(fields) return '{"type":"struct","fields":[' .. fields .. "]}" end

local function wrapped(schema, payload)
  return ('{"schema":%s,"payload":%s}'):format(schema, payload)
end

local function key(kind, id)
  return wrapped(struct(('{"type":"%s","field":"id"}'):format(kind)), '{"id":' .. id .. "}")
end

local ROW = struct('{"type":"bytes","field":"data"},{"type":"string","field":"note"},'
  .. '{"type":"int32","field":"day","name":"io.debezium.time.Date"}')

local function event(op, after)
  return ('{"before":null,"after":%s,"source":{},"op":"%s"}'):format(after or "null", op)
end

describe("a format with schemas", function()
  local directory, store, topic

  before_each(function()
    directory, store = commands.begin()
    topic = assert(store:topic("t", { cleanup_policy = "compact" }))
  end)
  after_each(function() support.cleanup() end)

  local function sediment(name, ...)
    return scripts.sediment(directory, name, "--store=store", ...)
  end

  describe("connect", function()
    local CONNECT = { key_format = "connect", format = "connect", snapshot = true }

    before_each(function()
      for i, spelling in ipairs { key("int32", 1), key("int32", 2), key("int64", 1) } do
        local payload = ('{"data":"AP8=","day":%d,"note":null}'):format(i)
        assert(topic:append(spelling, wrapped(ROW, payload)))
      end
    end)

    it("has one row for all spellings of a key, also from a snapshot", function()
      for _, origin in ipairs { "log", "snapshot" } do
        local state = assert(store:table("t", CONNECT))
        local row = state:get(1)
        assert.same({ origin, 2 }, { state:stats().origin, state:count() })
        assert.same({ "1970-01-04", "\0\255", "userdata" }, { row.day, row.data, type(row.note) })
        assert.equal("readonly", select(3, state:delete(1)))
        state:close()
      end
      assert(topic:append(key("int64", 2), nil))
      assert.is_nil(store:table("t", CONNECT):get(2))
    end)

    it("is rejected by a shared table and by a transaction", function()
      local state = assert(store:table("t", { key_format = "connect" }))
      assert.matches("transaction cannot",
        support.raised(store.transaction, store, function(tx) tx:get(state, 1) end))
      assert.matches("row mirror", support.raised(store.kv, store, "t", { key_format = "connect" }))
    end)

    local function warnings()
      return select(2, sediment("get", "t", "2", "--key-format=connect")),
        (select(2, sediment("dump", "t", "--key-format=connect")))
    end

    it("warns once compaction may have brought back a row", function()
      assert(topic:append(key("int64", 2), nil) and topic:append(key("int64", 3), "{}"))
      for _, said in ipairs { warnings() } do assert.not_matches("warning", said) end
      support.now = require("sediment").now()
      topic = assert(support.open(directory .. "/store"):topic "t")
      for _ = 1, 3 do
        assert(topic:roll() and topic:compact())
        support.now = support.now + 86400000
      end
      for _, said in ipairs { warnings() } do assert.matches("can reappear", said) end
    end)

    it("reports keys of two types, and erases neither", function()
      assert(topic:append(key("int32", 2):gsub('"id"', '"order"'), "{}"))
      for _, said in ipairs { warnings() } do assert.matches("count as one key", said) end
      assert.matches("ambiguous", (select(2, sediment("erase", "t", "2", "--key-format=connect"))))
      assert.equal(4, topic:latest())
    end)

    it("erases a spelling before the log start", function()
      assert(topic:alter { cleanup_policy = "compact,delete", retention_ms = -1 })
      assert(topic:delete_records(1))
      assert.matches("^2 values erased", (sediment("erase", "t", "1", "--key-format=connect")))
    end)

    it("lets get and erase cover every spelling", function()
      assert.matches("%-%-key%-format connect", (select(2, sediment("get", "t", "1"))))
      assert.equal(1, select(3, sediment("erase", "t", "1")))
      assert.equal('{"data":"AP8=","day":"1970-01-04","note":null}\n',
        (sediment("get", "t", "1", "--key-format=connect", "--value-format=connect")))
      assert.matches("^2 values erased.*key '3' has no records",
        (support.succeeded(sediment("erase", "t", "1", "3", "--key-format=connect"))))
      assert.matches("^0 values erased.*key '4' has no records",
        (support.succeeded(sediment("erase", "t", "4", "--key-format=connect"))))
      assert.matches("^2\t[^\n]*\n$", (sediment("dump", "t", "--key-format=connect")))
    end)
  end)

  describe("debezium", function()
    local EVENTS = { key_format = "connect", format = "debezium" }

    before_each(function()
      topic = assert(store:topic("events", {}))
      assert(topic:append('{"id":1}', event("c", '{"n":1}')))
      assert(topic:append('{"id":2}', event("c", '{"n":9223372036854775807}')))
      assert(topic:append('{"id":1}', event "d"))
    end)

    it("keeps the new rows, and fails at a placeholder", function()
      local state = assert(store:table("events", EVENTS))
      assert.same({ 1, "9223372036854775807" }, { state:count(), tostring(state:get(2).n) })
      assert(topic:append('{"id":2}', event("u", '{"n":"__debezium_unavailable_value"}')))
      assert.matches("column 'n'.*offset 3", support.raised(state.update, state).message)
    end)

    it("fails at a truncation", function()
      local state = assert(store:table("events", EVENTS))
      assert(topic:append(nil, event "t"))
      assert.matches("truncation", (select(2, state:update())))
      assert.matches("truncation", (select(2, store:table("events", EVENTS))))
      local options = { "--key-format=connect", "--value-format=debezium" }
      assert.matches("truncation",
        (select(2, sediment("get", "events", "2", options[1], options[2]))))
      assert.matches("truncation", (select(2, sediment("dump", "events", options[1], options[2]))))
      local output, errors = sediment("cat", "events", "--format=%k ", options[1], options[2])
      assert.equal("1 2 1 ", output)
      assert.matches("warning: partition 0, offset 3", errors)
    end)
  end)
end)
