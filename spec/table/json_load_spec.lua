-- An in-memory table of JSON is loaded in bulk. One with on_change applies each record instead.
local contents = require "sediment.table.memory.contents"
local support = require "support"

describe("loading an in-memory table of JSON", function()
  local topic, store
  before_each(function() topic, store = support.topic { cleanup_policy = "compact" } end)
  after_each(support.cleanup)

  local function open(f) return store:table("t", { format = "json", on_change = f }) end
  local function ignore() end

  it("has the entries of the general path, without applying each record", function()
    local texts = { "null", "false", "7", "2.0", '"a"', "[]", "[null,1.50]", "9007199254740993" }
    for i, text in ipairs(texts) do assert(topic:append(i, "{") and topic:append(i, text)) end
    assert(topic:append("deleted", "{") and topic:append("deleted", nil))
    assert(topic:append("expires", "{}", { ttl = "100ms" }))
    local apply = spy.on(contents, "apply")
    local bulk = assert(open())
    apply:revert()
    assert.equal(0, #apply.calls)
    local general = assert(open(ignore))
    for _ = 1, 2 do
      assert.equal(general:count(), bulk:count())
      for _, key in ipairs { 1, 2, 3, 4, 5, 6, 7, 8, "deleted", "expires" } do
        assert.same({ general:ttl(key), general:record(key) }, { bulk:ttl(key), bulk:record(key) })
      end
      support.now = support.now + 100
    end
  end)

  it("keeps the text of a value, to restore it after a rejected write", function()
    assert(topic:append("k", '{"n":1.50}'))
    local state = assert(open())
    assert.equal('{"n":1.50}', state.texts.k)
    local value = state:get "k"
    value.n = 2
    assert.is_nil((state:put("k", value, { if_offset = 99 })))
    assert(state:put("copy", state:get "k"))
    assert.equal('k={"n":1.50} copy={"n":1.50}', support.words(topic:records()))
  end)

  it("reports a malformed value with its position, until a record replaces it", function()
    assert(topic:append("a", "1") and topic:append("bad", "{") and topic:append("b", "2"))
    assert.matches("partition 0, offset 1, key 'bad'", support.raised(open))
    assert.equal(support.raised(open, ignore), support.raised(open))
    assert(topic:append("bad", "3"))
    assert.equal(3, assert(open()):count())
  end)
end)
