-- The warning about appends that retention deletes at once; see also contract/append.lua.
local logged = require "logged"
local support = require "support"

local OLD = { timestamp = 1000 }
local WEEK = { defaults = { retention_ms = "7d" } }

describe("an append with an old timestamp", function()
  after_each(support.cleanup)

  local function count(topic, value, options)
    return #logged(function() assert(topic:append("k", value, options)) end)
  end

  it("is not logged if the topic keeps the record", function()
    for _, config in ipairs {
      { retention_ms = -1 }, { cleanup_policy = "compact" },
      { message_timestamp_type = "LogAppendTime" }, { retention_groups = { "g" } },
    } do
      assert.equal(0, count(support.topic(config, WEEK), "v", OLD))
    end
  end)

  it("is not logged for a tombstone, or without a timestamp", function()
    local topic = support.topic({}, WEEK)
    assert.equal(0, count(topic, nil, OLD) + count(topic, "v", { timestamp = -1 }))
  end)

  it("is logged for a table's write", function()
    for _, shared in ipairs { false, true } do
      local _, store = support.topic({ cleanup_policy = "compact,delete" }, WEEK)
      local tbl = assert(store:table("t", { shared = shared }))
      local lines = logged(function() assert(tbl:put("k", "v", OLD)) end)
      assert.matches("appended with the timestamp 1000", table.concat(lines))
    end
  end)

  it("is logged once the config no longer keeps it", function()
    local topic = support.topic({ cleanup_policy = "compact" }, WEEK)
    assert.equal(0, count(topic, "v", OLD))
    assert(topic:alter { cleanup_policy = "compact,delete" })
    assert.equal(1, count(topic, "v", OLD))
  end)

  it("is logged in a transaction, and with the system's clock", function()
    local store = assert(require("sediment").open(support.path(), { background = false }))
    assert(store:set_defaults(WEEK.defaults))
    local one, two = assert(store:topic("one", {})), assert(store:topic("two", {}))
    local lines = logged(function()
      assert(store:transaction(function(tx) tx:append(one, "k", "v", OLD) end))
      assert(two:append("k", "v", OLD))
    end)
    assert(store:close())
    assert.matches("topic 'one'.*topic 'two'", table.concat(lines))
  end)
end)
