-- Dead letters fit, whatever the size of the record or of the error message.
local commands = require "commands"
local dead_letters = require "sediment.job.dead_letters"
local support = require "support"

describe("a dead letter", function()
  local store
  before_each(function() store = select(2, commands.begin()) end)
  after_each(function() support.cleanup() end)

  local BIG = ("x"):rep(2000000)

  local function first_letter()
    local letter, named = support.collect(store:topic("dead"):records())[1], {}
    for _, header in ipairs(letter.headers) do named[header[1]] = header[2] end
    return letter, named
  end

  local function fail_on(key, value, headers, message)
    local topic = store:topic("t", { max_message_bytes = "9MB" })
    assert(topic:append(key, value, { headers = headers }))
    commands.write(([[return { topics = { "t" }, dead_letter = "dead",
      on_record = function(r) error(%s) end }]]):format(message or "'no'"))
    local _, said, status = commands.run "-q"
    assert.same({ 0, 1 }, { status, commands.committed() })
    return said, first_letter()
  end

  for name, config in pairs {
    ["a new topic"] = false,
    ["a topic with default limits"] = {},
    ["a topic with small limits"] = { max_message_bytes = 100, segment_bytes = 200 },
  } do
    it("is intact in " .. name, function()
      if config then store:topic("dead", config) end
      local said, letter, headers = fail_on(BIG, BIG, { { "h", BIG } })
      assert.is_true(letter.key == BIG and letter.value == BIG and headers.h == BIG)
      assert.matches("raised max.message.bytes of topic 'dead'", said)
    end)
  end

  describe("in a store whose defaults delete records", function()
    local KEPT = { "delete", -1, -1, "" }

    before_each(function()
      assert(store:policy("p", "return { segment = function() return 'delete' end }"))
      assert(store:set_defaults { retention_ms = "1d", retention_bytes = 9, policy_script = "p" })
    end)

    local function retention_of(name)
      local config = assert(store:topic(name)):config()
      return {
        config["cleanup.policy"], config["retention.ms"], config["retention.bytes"],
        config["policy.script"],
      }
    end

    it("is kept in a new topic", function()
      fail_on("k", "v")
      assert.same(KEPT, retention_of "dead")
    end)

    it("follows the defaults in an existing topic", function()
      assert(store:topic("dead", {}))
      fail_on("k", "v")
      assert.same({ "delete", 86400000, 9, "p" }, retention_of "dead")
    end)

    it("is kept if it is a late record", function()
      local topic = assert(store:topic("t", {}))
      for _, ms in ipairs { 0, 60000, 60001, 10000 } do
        assert(topic:append("k", "v", { timestamp = 1700000000000 + ms }))
      end
      commands.write [[return { topics = { "t" },
        windows = { w = { size_ms = 50000, grace_ms = 0, on_close = function() end } },
        on_record = function(r, db) db.w:add(r.key, r, function() return 1 end) end }]]
      assert.equal(0, select(3, commands.run "-q"))
      assert.same(KEPT, retention_of "w.late")
    end)

    it("has only the retention that the script defines", function()
      local SCRIPT = [[return { group = "g", dead_letter = "dead", on_record = function() end,
        topics = { t = {}, dead = { ["retention.ms"] = 5000 } } }]]
      local function run_hosted()
        assert(assert(store:job(assert(load(SCRIPT))())):close())
      end
      commands.write(SCRIPT)
      for _, run in ipairs { function() commands.run "-q" end, run_hosted } do
        run()
        assert.same({ "delete", 5000, -1, "" }, retention_of "dead")
        assert(store:delete_topic "dead")
      end
    end)
  end)

  it("has an oversize message truncated between characters", function()
    local said, letter, headers = fail_on("k", "v", nil, "('€'):rep(1e6)")
    assert.same({ "", "v" }, { said, letter.value })
    assert.matches("^s.lua:2: €.*€%.%.%. %(3000009 bytes%)$",
      headers["__connect.errors.exception.message"])
  end)

  it("keeps as many headers as a record can have", function()
    local many = {}
    for i = 1, 100000 do many[i] = { "h" } end
    local said, letter, headers = fail_on("k", "v", many)
    assert.same({ 100000, "v", "0", "headers" }, { #letter.headers, letter.value,
      headers["__connect.errors.offset"], headers["__sediment.errors.truncated"] })
    assert.matches("t%-0@0 is truncated", said)
  end)

  it("is truncated if the topic's limits cannot be raised", function()
    local topic, said = store:topic("dead", { max_message_bytes = 1000 }), nil
    local queue = dead_letters.open(store, "dead", function(message) said = message end)
    queue.topic = {
      append = function(_, ...) return topic:append(...) end,
      config = function() return topic:config() end,
      alter = function() return nil, "not allowed", "policy" end,
    }
    assert(queue:append({ topic = "t", partition = 0, offset = 7, key = "k", value = BIG }, "no"))
    local letter, headers = first_letter()
    assert.same({ "k", "7", "value" },
      { letter.key, headers["__connect.errors.offset"], headers["__sediment.errors.truncated"] })
    assert.matches("t%-0@7 is truncated", said)
  end)
end)
