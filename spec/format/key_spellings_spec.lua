-- A key that is spelled in another way than it is stored is found, or is a usage error.
local support = require "support"

describe("a key in another spelling", function()
  local store

  local function assert_raises(text, f, ...)
    local ok, message = pcall(f, ...)
    assert.is_false(ok)
    assert.matches(text, message, 1, true)
  end

  local function count(topic, key)
    local n = 0
    for _ in topic:records { key = key } do n = n + 1 end
    return n
  end

  before_each(function() store = support.open() end)
  after_each(support.cleanup)

  describe("as the text of a tuple, in a table without a key format,", function()
    local ADVICE = 'key_format = "tuple"'

    before_each(function() assert(store:kv("t", { key_format = "tuple" }):put({ 7, 1 }, "1")) end)

    it("is a usage error in each read and in delete", function()
      local kv = assert(store:kv "t")
      for _, tbl in ipairs { kv, store:kv("t", { format = "json" }), (store:table "t") } do
        for _, method in ipairs { "get", "entry", "record", "ttl", "delete" } do
          assert_raises(ADVICE, tbl[method], tbl, "[7,1]")
        end
        assert.is_nil(tbl:get "[7,2]")
        assert.is_nil(tbl:get "[no list")
      end
      assert_raises(ADVICE, store.transaction, store, function(tx) tx:get(kv, "[7,1]") end)
    end)

    it("is a usage error in a view of a declared table, and in a job", function()
      local rows = assert(store:topic("rows", {
        cleanup_policy = "compact", format = "json", key_format = "tuple",
      }))
      assert(rows:append({ 7, 1 }, { n = 1 }))
      local map = { from = "rows", map = function(row) return row end }
      assert(assert(store:job { group = "views", views = { m = map } }):wait())
      local view = assert(store:view "m")
      assert_raises(ADVICE, view.get, view, (store:kv("rows"):pairs()()))
      assert.same({ n = 1 }, view:get { 7, 1 })
      local _, message = assert(store:job {
        group = "job", topics = { "rows" }, tables = { t = {} },
        on_record = function(record, db) db.t:get(record.key) end,
      }):wait()
      assert.matches(ADVICE, message, 1, true)
    end)

    it("is only text if the table has that text, or the program asks for bytes", function()
      assert.is_nil(store:kv("t", { key_format = "string" }):get "[7,1]")
      local kv = assert(store:kv "t")
      assert(kv:put("[7,1]", "text"))
      assert.equal("text", kv:get "[7,1]")
      assert(kv:delete "[7,1]")
    end)
  end)

  it("is the same integer key in records and queues", function()
    local topic = assert(store:topic("q", { key_format = "int64" }))
    assert(topic:append(7, "a"))
    assert.equal(1, count(topic, "7"))
    assert.equal(1, store:queue("q", { group = "g" }):cancel({ key = "7" }).ready)
  end)

  it("is a usage error in records and queues if a tuple has a number there", function()
    local topic = assert(store:topic("q", { key_format = "tuple" }))
    assert(topic:append({ 7, "a" }, "v"))
    assert(topic:append({ "8", "a" }, "v"))
    assert_raises("pass tonumber(id) or id", count, topic, { "7", "a" })
    assert.same({ 1, 0 }, { count(topic, { "8", "a" }), count(topic, { "9", "a" }) })
    local queue = assert(store:queue("q", { group = "g" }))
    for _, method in ipairs { "tasks", "run", "cancel" } do
      assert_raises("pass tonumber(id) or id", queue[method], queue, { key = { "7", "a" } })
    end
    assert.equal(0, queue:cancel({ key = { "9", "a" } }).ready)
    assert.equal(1, queue:cancel({ key = { 7, "a" } }).ready)
  end)
end)
