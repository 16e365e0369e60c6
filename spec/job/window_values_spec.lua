-- A large value of a window stays decoded. A small one is encoded after each fold, so it is the
-- oracle.
local Random = require "lifecycle.random"
local Tracked = require "sediment.job.window.tracked_value"
local fixture = require "job.fixture"

local function shown(value)
  if type(value) ~= "table" then return type(value) .. " " .. tostring(value) end
  local items = {}
  for key, item in pairs(value) do
    if key ~= "padding" then items[#items + 1] = shown(key) .. "=" .. shown(item) end
  end
  table.sort(items)
  return "{" .. table.concat(items, ",") .. "}"
end

--- Calls `handle(add, n, record, store)` for each record. Returns the output, and how often the
--- run has begun.
local function run(handle, padding, commit_every, count)
  local _, input = fixture.begin()
  for n = 1, count or 16 do assert(input:append("k", n, { timestamp = 100000 + n })) end
  assert(input:append("end", "0", { timestamp = 900000 }))
  local window, store, starts = nil, nil, 0
  assert(fixture.drain(fixture.script {
    commit_every = commit_every, dead_letter = "dead",
    init = function(_, own)
      local out = assert(own:topic("out", {}))
      store, starts = own, starts + 1
      window = assert(own:window("w", {
        size_ms = 100000, step_ms = 50000,
        on_close = function(key, value) assert(out:append(key, shown(value))) end,
      }))
    end,
    on_record = function(record)
      if record.key == "end" then return window:add("end", record, function() return 0 end) end
      local function add(edit)
        window:add("k", record, function(value, given)
          value = value or { padding = ("x"):rep(padding), sum = 0, list = {} }
          local result = edit(value, given) or value
          return result ~= "delete" and result or nil
        end)
      end
      handle(add, tonumber(record.value), record, store)
    end,
  }))
  local output = { fixture.words "out", fixture.store:topic "dead" and fixture.words "dead" }
  fixture.cleanup()
  return output, starts
end

local function plus(n, fails)
  return function(value)
    value.sum = value.sum + n
    if fails then error "failed" end -- busted's `assert` reaches too much for edits in place.
  end
end

local scratch, current = {}, nil

local CASES = {
  ["a fold fails halfway"] = function(add, n) add(plus(n, n % 3 == 0)) end,
  ["a record fails after two folds"] = function(add, n)
    add(plus(n))
    add(plus(100))
    assert(n % 5 > 1)
  end,
  ["the script catches a failed fold"] = function(add, n)
    add(plus(100))
    pcall(add, plus(n, n % 2 == 0))
    if n % 4 == 0 then add(plus(1000)) end
    assert(n % 3 > 0)
  end,
  ["a deletion is undone"] = function(add, n)
    if n % 5 == 0 then add(function() return "delete" end) end
    add(plus(n))
    add(plus(n))
    assert(n ~= 5 and n ~= 15)
  end,
  ["a transaction is rolled back"] = function(add, n, _, store)
    add(plus(n))
    if n % 3 > 0 then return end
    pcall(store.transaction, store, function()
      add(plus(1000))
      assert(n > 8)
    end)
    assert(n ~= 9)
  end,
  ["two windows keep a part of the record"] = function(add, n, record)
    record.value = { n }
    add(function(value, given) table.insert(value.list, given.value) end)
    assert(n % 5 > 0)
  end,
  ["a fold keeps a table that later folds change"] = function(add, n)
    local sale = { count = n }
    add(function(value)
      if value["s" .. n % 7] then value["s" .. n % 7].count = value["s" .. n % 7].count + n end
      value["s" .. n % 7] = value["s" .. n % 7] or sale
      value.last = value["s" .. n % 7]
    end)
    sale.count = 0
    assert(n ~= 15)
  end,
  ["the script keeps the argument of a fold that returns a new table"] = function(add, n, _, store)
    local old
    add(function(value)
      old = value
      return { padding = value.padding, sum = value.sum + n }
    end)
    assert(store:topic("out"):append("old", old.sum))
  end,
  ["the script reads the windows' topic"] = function(add, n, _, store)
    local open = assert(store:kv("w", { format = "json" }))
    add(plus(n))
    assert(store:topic("out"):append("early", select(2, open:ceiling "w").sum))
  end,
  ["the script edits the value after its fold"] = function(add, n)
    local kept
    add(function(value) kept, value.sum = value, value.sum + n end)
    kept.sum = kept.sum + 100
  end,
  ["a result cannot be encoded"] = function(add, n) add(plus(n == 7 and 0 / 0 or n)) end,
  ["a number is the name of a member"] = function(add, n)
    add(function(value) value[-(n % 5) - 1] = n end)
  end,
  ["a fold keeps a table that the script reuses"] = function(add, n)
    scratch[1] = n
    add(function(value) table.insert(value.list, scratch) end)
  end,
  ["the script changes a part of the record that is kept"] = function(add, n, record)
    record.value = { n }
    add(function(value, given) table.insert(value.list, given.value) end)
    record.value[1] = 0
  end,
  ["a fold reads a variable that later records change"] = function(add, n)
    current = n
    add(function(value) value.sum = value.sum + current end)
    assert(n % 5 > 0)
  end,
  ["a fold writes"] = function(add, n, _, store)
    add(function(value)
      assert(store:topic("out"):append("fold", n))
      value.sum = value.sum + n
    end)
    assert(n % 5 > 0)
  end,
  ["a value has a metatable"] = function(add, n)
    add(function(value)
      value.sum = value.sum + (value.step or n)
      setmetatable(value, { __index = { step = 1000 } })
    end)
  end,
}

-- Each returns a function that keeps a table, and one that returns it.
local KEEPERS = {
  ["an upvalue"] = "local kept; return function(t) kept = t end, function() return kept end",
  ["a global"] = "return function(t) kept = t end, function() return kept end",
  ["an inherited global"] = "return function(t) base.t = t end, function() return base.t end",
  ["a key"] = "local s; return function(t) s = { [t] = 1 } end, function() return next(s) end",
  ["a closure"] = [[local get
    return function(t) get = function() return t end end, function() return get() end]],
  ["a method"] = [[local kept
    local object = setmetatable({}, { __index = { keep = function(_, t) kept = t end } })
    return function(t) object:keep(t) end, function() return kept end]],
  ["a module"] = [[return function(t) require("job.fixture").kept = t end,
    function() return require("job.fixture").kept end]],
  ["a coroutine"] = [[local swap = coroutine.wrap(function(t)
      while true do t = coroutine.yield(t) or t end
    end)
    return swap, swap]],
  ["the registry"] = [[local registry = debug.getregistry
    return function(t) registry().kept = t end, function() return registry().kept end]],
  ["a long list"] = [[local list = {}
    for i = 1, 5000 do list[i] = i end
    return function(t) list[#list + 1] = t end, function() return list[#list] end]],
}

for place, text in pairs(KEEPERS) do
  local globals = setmetatable({ base = {} }, { __index = _G })
  local keep, kept = assert(load(text, place, "t", setmetatable({}, { __index = globals })))()
  CASES["the script keeps a part of it in " .. place] = function(add, n, _, store)
    add(function(value)
      value.list[1] = n
      if n % 7 == 1 then keep(value.list) end
    end)
    assert(store:topic("out"):append("kept", kept()[1]))
  end
end

CASES["the script edits what a failed record has kept"] = function(add, n)
  if n == 9 then current.sum = 1000 end
  add(function(value) current, value.sum = n == 8 and value or nil, value.sum + n end)
  assert(n ~= 8)
end

local KEYS = { "a", "b", "c", "a", "b", "c", 1, 2, 3, 0, 1.5, true }
local ITEMS = { 1, 1.0, 2.5, "x", "\255", false, true, 2 ^ 60, 0 / 0, print, require("cjson").null }

local function edit_randomly(value, random)
  value.a = type(value.a) == "table" and value.a or { { 1, 2 }, { b = 1 } }
  for _ = 1, random:int(1, 3) do
    local t = value
    for _ = 1, random:int(0, 6) do
      local item = t[random:pick(KEYS)]
      t = type(item) == "table" and item or t
    end
    local choice, key = random:int(1, 9), t[1] ~= nil and random:int(1, 4) or random:pick(KEYS)
    if choice <= 4 then t[key] = random:pick(ITEMS) end
    if choice == 5 then t[key] = nil end
    if choice == 6 then t[key] = { [random:pick(KEYS)] = random:pick(ITEMS) } end
    if choice == 7 then t[key] = t[random:pick(KEYS)] end
    if choice == 8 then t[1], t[2] = t[2], t[1] end
    if choice == 9 then return { padding = value.padding, sum = value.sum + 1, a = value.a } end
  end
end

describe("a large value of a window", function()
  local accept, edits_in_place = Tracked.accept, nil

  before_each(function()
    edits_in_place = 0
    function Tracked.accept(...)
      local bytes = accept(...)
      if bytes then edits_in_place = edits_in_place + 1 end
      return bytes
    end
  end)

  after_each(function()
    Tracked.accept = accept
    fixture.cleanup()
  end)

  local function compare(handle, count)
    local expected = run(handle, 0, 1, count)
    assert.matches("sum", expected[1])
    for commit_every, padding in pairs { [4] = 20000, [1000] = 600 } do
      assert.same({ expected, 1 }, { run(handle, padding, commit_every, count) })
    end
  end

  for name, handle in pairs(CASES) do
    it("has the results of a small one if " .. name, function() compare(handle) end)
  end

  for seed = 1, tonumber(os.getenv "SEEDS" or 8) do
    it("has them for random edits with seed " .. seed, function()
      compare(function(add, n)
        add(function(value) return edit_randomly(value, Random.new(seed * 1000 + n)) end)
        assert(n % 11 > 0)
      end, 120)
      assert.is_true(edits_in_place > 0)
    end)
  end

  it("is not decoded for each record", function()
    local output = run(function(add, _, record)
      add(function(value)
        value.sum = value.sum + math.floor(tonumber(record.value))
        value.required_duration = 1 -- Parts of this name are globals.
      end)
    end, 600, 100000, 1000)
    assert.matches("sum=number 500500", output[1])
    assert.is_true(edits_in_place > 1600, edits_in_place)
  end)

  it("is not committed for each record if it is larger than a usual commit", function()
    local writes
    run(function(add, n)
      add(plus(n))
      writes = fixture.store:topic("w"):latest()
    end, 600000, 100000, 200)
    assert.is_true(writes < 100, writes)
  end)

  it("is not buffered once for each of a record's many folds", function()
    local output = run(function(add)
      for _ = 1, 100 do
        add(function(value) return { padding = value.padding, sum = value.sum + 1 } end)
      end
    end, 100000, 1000, 1)
    assert.matches("sum=number 100", output[1])
  end)

  it("counts only once toward a transaction's size if the fold returns another table", function()
    local _, input = fixture.begin()
    for n = 1, 2 do assert(input:append("k", n, { timestamp = 900000 })) end
    local window, text = nil, ("x"):rep(420000)
    assert.equal(2, assert(fixture.drain(fixture.script {
      init = function(_, own)
        window = assert(own:window("w", { size_ms = 30000, step_ms = 1000, on_close = error }))
      end,
      on_record = function(record) window:add("k", record, function() return { text } end) end,
    })).records)
  end)
end)
