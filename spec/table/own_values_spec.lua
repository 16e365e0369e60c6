-- With a named format, no edit of a value that the program has got reaches another read.
local core = require "sediment.core"
local sediment = require "sediment"
local support = require "support"

local TEXT, ROW = '{"team":"red","tags":["b","a"]}', { team = "red", tags = { "b", "a" } }

local function edit(row)
  if not row then return end
  assert.same(ROW, row)
  row.team, row.tags[1] = nil, "edited"
end

describe("a value of a table", function()
  local topic, store

  before_each(function()
    topic, store = support.topic { cleanup_policy = "compact" }
    assert(topic:append("k", TEXT))
  end)
  after_each(support.cleanup)

  local function edit_every_read(state)
    for _ = 1, 2 do
      edit(assert(state:get "k"))
      edit(assert(state:entry "k"))
      edit(assert(state:record("k").value))
      edit(assert(select(2, state:pairs()())))
      assert(store:transaction(function(tx) edit(assert(tx:get(state, "k"))) end))
    end
  end

  for name, options in pairs {
    ["in memory"] = { format = "json" },
    ["of the format connect"] = { format = "connect" },
    ["with a format of keys"] = { format = "json", key_format = "string" },
    ["that is shared"] = { format = "json", shared = true },
    ["that is ordered"] = { format = "json", shared = true, ordered = true },
  } do
    it(name .. " is the caller's own in every read, callback and watcher", function()
      function options.on_change(_, new, old)
        edit(new)
        edit(old)
      end
      local state = assert(store:table("t", options))
      local watchers = { state:watch(), state:watch() }
      edit_every_read(state)
      assert(topic:append("k", TEXT) and state:update())
      for _, watcher in ipairs(watchers) do edit(assert(select(2, watcher:poll(0)))) end
      if options.ordered then edit(assert(select(2, state:range()()))) end
      edit_every_read(state)
    end)
  end

  it("is the own of an index function and of a lookup, also after a snapshot", function()
    local function team(row)
      edit(row)
      return "red"
    end
    local options = { format = "json", snapshot = true, index = { team = team, again = team } }
    for _, origin in ipairs { "log", "snapshot" } do
      local state = assert(store:table("t", options))
      assert.equal(origin, state:stats().origin)
      edit(assert(select(2, state:lookup("team", "red")())))
      edit_every_read(state)
      assert(state:close())
    end
  end)

  it("is copied with all that its JSON needs, at any size", function()
    local members = {}
    for i = 1, 70 do members[i] = ('"m%d":[%d,[]]'):format(i, i) end
    local texts, state = assert(store:table "t"), assert(store:table("t", { format = "json" }))
    for _, text in ipairs {
      '[[],{},null,false,1.50,18446744073709551615,"18446744073709551614",[2.123456789012345678]]',
      ('{"a":'):rep(999) .. "[]" .. ("}"):rep(999), ("["):rep(1000) .. "1" .. ("]"):rep(1000),
    } do
      assert(texts:put("k", text) and state:update() and state:put("copy", state:get "k"))
      assert.equal(text, texts:update() and texts:get "copy")
    end
    for count = 30, 70 do
      assert(texts:put("k", "{" .. table.concat(members, ",", 1, count) .. "}") and state:update())
      local row = state:get "k"
      for i = 1, count do assert.same({ i, {} }, row["m" .. i]) end
      assert(state:put("copy", row) and texts:update())
      assert.same(core.json_object(texts:get "k"), core.json_object(texts:get "copy"))
    end
  end)

  it("is copied however wide each of its levels is", function()
    local row = {}
    for _ = 2, 1000 do
      row = { inner = row }
      for i = 1, 40 do row["m" .. i] = i end
    end
    local state = assert(store:table("t", { format = "json" }))
    assert(state:put("k", row))
    assert.same(row, state:get "k")
  end)

  for _, shared in ipairs { false, true } do
    it("comes from one call of decode after JSON, with shared = " .. tostring(shared), function()
      local calls = {}
      local function decode(row, key)
        table.insert(calls, key)
        if row == sediment.null then return nil end
        return { row = row }
      end
      local state = assert(store:table("t", { format = "json", decode = decode, shared = shared }))
      assert.same({ row = ROW }, state:get "k")
      assert.equal(state:get "k", state:get "k")
      assert.same({ "k" }, calls)

      assert(state:put("new", { 1 }) and state:put("k", sediment.null))
      assert.same({ { row = { 1 } }, nil }, { state:get "new", state:get "k" })
      assert.equal("[1]", store:table("t"):get "new")
      assert.same({ 2, { row = 2 } }, { state:incr("n", 2, { init = 0 }), (state:get "n") })
      assert.matches("holes", support.raised(state.put, state, "k", { [2] = 1 }))
      assert(topic:append("bad", "{"))
      assert.matches("Expected.*key.*bad", support.raised(function()
        return state:update() and state:get "bad"
      end))
    end)
  end

  it("comes from the snapshot of decode's results, or from a new call in a kv", function()
    local options = { format = "json", snapshot = true, decode = function(row) return row.tags end }
    for _, origin in ipairs { "log", "snapshot" } do
      local state = assert(store:table("t", options))
      assert.same({ origin, ROW.tags }, { state:stats().origin, state:get "k" })
      assert(state:close())
    end
    local kv = assert(store:kv("t", { format = "json", decode = options.decode }))
    kv:get("k")[1] = "edited"
    assert.same(ROW.tags, kv:get "k")
  end)
end)
