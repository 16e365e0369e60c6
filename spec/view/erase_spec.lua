-- Erasing a key whose value views have copied.
local fixture = require "view.fixture"
local scripts = require "scripts"
local support = require "support"

local put, rows = fixture.put, fixture.rows

local SECRET = "secret@example.org"
local HOLDERS = {
  "addresses", "addresses.memo", "by_email", "by_email.memo", "counts", "counts.memo",
  "lines", "lines.memo", "lists", "lists.memo",
}

local FIRST = fixture.script({
  by_email = { from = "users", index = function(user, view) view:emit(user.email, view.key) end },
  lists = { from = "users", collect = function(user, view) view:emit("all", user.email) end },
  counts = { from = "users", sum = function(user, view)
    assert(user.email ~= SECRET or user.n, user.email) -- The memo keeps such a message.
    view:emit(user.email, 1)
  end },
  lines = { from = "orders", with = { "users" }, map = function(order, view)
    return view:get("users", order.user)
  end },
}, "1", "first")
local SECOND = fixture.script({
  addresses = { from = "lines", map = function(user) return user.email end },
}, "1", "second")
local UNRELATED = fixture.script({
  buyers = { from = "orders", map = function(order) return order.user end },
}, "1", "unrelated")

local store

local function run_jobs()
  for _, script in ipairs { FIRST, SECOND, UNRELATED } do assert(fixture.drain(script)) end
end

local function files_with(text)
  return scripts.shell(("grep -rlF '%s' '%s'"):format(text, fixture.path))
end

describe("erasing a key of a view's input", function()
  before_each(function()
    store = fixture.begin()
    put("users", { u1 = { email = SECRET }, u2 = { email = "kept@example.org" } })
    put("orders", { o1 = { user = "u1" }, o2 = { user = "u2" } })
    fixture.fails("script", SECRET, FIRST)
    put("users", { u1 = { email = SECRET, n = 1 } })
    run_jobs()
  end)
  after_each(fixture.cleanup)

  it("lists the views and memos that may hold it, also those of a second job", function()
    assert.same(HOLDERS, assert(store:topic("users"):erase "u1").output_topics)
    assert.equal(SECRET, rows("addresses").o1)
    run_jobs()
    assert.same({ o2 = "kept@example.org" }, rows "addresses")
  end)

  it("lists them although compaction has already removed the key from the input", function()
    put("users", { u1 = false })
    run_jobs()
    support.purge(store:topic "users")
    assert.same(HOLDERS, assert(store:topic("users"):erase "u1").output_topics)
  end)

  it("leaves no trace after the steps of docs/limits.md", function()
    local stdout, stderr = support.succeeded(fixture.sediment("erase", "users", "u1"))
    assert.matches("addresses%-0/", files_with(SECRET))
    for _, name in ipairs(HOLDERS) do
      assert.matches(name, stdout .. stderr, 1, true)
      assert(store:delete_topic(name))
    end
    for _, group in ipairs { "first", "second" } do
      support.succeeded(fixture.sediment("erase", "__sediment_jobs", "status/" .. group))
    end
    run_jobs()
    assert.equal("", files_with(SECRET))
    assert.same({ o2 = "kept@example.org" }, rows "addresses")
    assert.same({ all = { "kept@example.org" } }, rows "lists")
  end)
end)
