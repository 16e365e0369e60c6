-- The short paths of `tx` (local/transaction_direct.lua), compared with the general ones.
local sediment = require "sediment"
local support = require "support"

local _, General = require("sediment.transaction").subclass()

local KEYS = { "a", "b", "c", "", "\0", 7 }
local VALUES = {
  "text", "", "12", "-0", "007", "1.5", "999999999999999", "9007199254740991", ("x"):rep(9000),
  0, -1 / math.huge, 3, 3.0, -40, 0.5, 1e15, 2 ^ 70, 0 / 0, false, true, { 1 },
}
local STEPS = { 1, -3, 2.0, 0, 0.25, 1e15, "1", 0 / 0 }
local PUT_OPTIONS = { { ttl = "1d" }, { headers = { h = "v" } }, { keep_ttl = true } }
local INCR_OPTIONS = {
  { init = 0 }, { init = 5 }, { init = 0.5 }, { init = 0, ttl = "1d" }, { init = 0, ttl = false },
  { init = "0" }, { init = math.huge }, { init = false }, { sync = true }, "1d",
}

local function shared(store, name, partitions, options)
  assert(store:topic(name, { cleanup_policy = "compact", partitions = partitions }))
  return assert(store:table(name, options or { shared = true }))
end

-- Returns what each call has returned, and what the logs hold.
local function run_model(seed, clock, is_general)
  local store = assert(sediment.open(support.path(), { background = false, clock = clock }))
  local tables = {
    assert(store:kv "kv"), assert(store:kv "kv"), assert(store:kv("json", { format = "json" })),
    shared(store, "one", 1), shared(store, "three", 3),
    shared(store, "decoded", 1, { shared = true, decode = tonumber }),
  }
  local trace = {}
  local function random(n)
    seed = seed * 16807 % 2147483647
    return seed % n + 1
  end
  local function pick(list, nils) return list[random(#list + (nils or 0))] end
  local function note(...)
    local words = {}
    for i = 1, select("#", ...) do
      local value = select(i, ...)
      words[i] = type(value) .. (type(value) == "table" and "" or " " .. tostring(value))
    end
    trace[#trace + 1] = table.concat(words, ", ")
  end
  local calls = {
    function(tx, tbl, key) note(tx:get(tbl, key)) end,
    function(tx, tbl, key) note(tx:put(tbl, key, pick(VALUES, 1), pick(PUT_OPTIONS, 12))) end,
    function(tx, tbl, key) note(tx:delete(tbl, key)) end,
    function(tx, tbl, key) note(tx:incr(tbl, key, pick(STEPS, 5), pick(INCR_OPTIONS, 1))) end,
    -- It may cause a conflict.
    function(_, tbl, key) note(support.elsewhere(tbl.put, tbl, key, random(100))) end,
  }
  local function body(tx)
    if is_general then setmetatable(tx, General) end
    local tbl = pick(tables)
    for _ = 1, random(5) do
      local call = pick(calls, 1) or calls[1]
      note(pcall(call, tx, pick(tables, 20) or tbl, pick(KEYS, 20) or "a"))
    end
  end
  for _ = 1, 2000 do
    note(store:transaction(body))
    note(pick(tables):get "a")
  end
  for _, name in ipairs { "kv", "json", "one", "three", "decoded" } do
    local topic = assert(store:topic(name))
    for p = 0, topic:partitions() - 1 do
      for offset, key, value, _, headers in topic:records { partition = p } do
        note(name, p, offset, key, value, headers)
      end
    end
  end
  assert(store:close())
  return trace
end

describe("the short paths of a transaction", function()
  after_each(support.cleanup)

  for name, clock in pairs { real = false, injected = function() return 1700000000000 end } do
    it("return and write the same as the general ones on the " .. name .. " clock", function()
      local short, general = run_model(#name, clock or nil), run_model(#name, clock or nil, true)
      for i = 1, math.max(#short, #general) do
        if short[i] ~= general[i] then assert.equal(general[i], short[i], "line " .. i) end
      end
    end)
  end

  describe("on a table that an earlier one has used", function()
    local store, kv

    local function use(tx)
      tx:put(kv, "k", (tx:get(kv, "k") or "") .. "x")
      tx:delete(kv, "other")
      tx:incr(kv, "n", 1, { init = 0 })
      return tx.attempt.is_simple, tx
    end

    before_each(function()
      store = assert(sediment.open(support.path(), { background = false }))
      kv = assert(store:kv "kv")
      assert(kv:put("other", "x")) -- Until its first record, a table checks for a load's formats.
      assert(store:transaction(use))
    end)

    after_each(function() store:close() end)

    it("serve the usual calls", function()
      assert.is_true((select(2, store:transaction(use))))
      assert.same({ "xx", "2" }, { kv:get "k", kv:get "n" })
    end)

    it("follow a topic that was recreated, or has gained partitions", function()
      assert(store:delete_topic "kv")
      assert.equal("unknown_topic", select(3, store:transaction(use)))
      assert(store:kv "kv")
      for _ = 1, 3 do assert(store:transaction(use)) end
      assert(store:topic("kv"):alter { partitions = 5 })
      for _ = 1, 2 do assert(store:transaction(use)) end
      assert.same({ "xxxxx", "5" }, { kv:get "k", kv:get "n" })
    end)

    it("reject an ended transaction, a closed table and a closed store", function()
      local _, _, ended = store:transaction(use)
      assert(store:transaction(function()
        assert.error_matches(function() use(ended) end, "the transaction has ended")
      end))
      for _, name in ipairs { "table", "store" } do
        kv = assert(store:kv "kv")
        assert.error_matches(function()
          store:transaction(function(tx)
            use(tx)
            assert((name == "table" and kv or store):close())
            use(tx)
          end)
        end, "the " .. name .. " is closed")
      end
    end)
  end)
end)
