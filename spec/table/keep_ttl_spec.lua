-- spec/rules has keep_ttl in the models of every kind of table, of transactions and of jobs.
local support = require "support"

describe("put with keep_ttl of an expired key", function()
  local store, sessions

  before_each(function()
    store = support.open()
    sessions = assert(store:kv "sessions")
    assert(sessions:put("s1", "ana", { ttl = "30m" }))
    support.now = support.now + 30 * 60000
  end)
  after_each(support.cleanup)

  it("returns not_found", function()
    local missing = { nil, "there is no key 's1'", "not_found" }
    assert.same(missing, { sessions:put("s1", "bo", { keep_ttl = true }) })
    assert.same(missing,
      { store:transaction(function(tx) tx:put(sessions, "s1", "bo", { keep_ttl = true }) end) })
    assert.is_nil(sessions:get "s1")
  end)

  it("creates the key if it also has a ttl", function()
    assert(sessions:put("s1", "bo", { keep_ttl = true, ttl = "1m" }))
    assert.equal(60000, sessions:ttl "s1")
  end)
end)
