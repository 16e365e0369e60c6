-- A large value of a window stays decoded. A small one is encoded after each fold, so it is the
-- oracle.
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
          if edit(value, given) == "delete" then return nil end
          return value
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
    assert(not fails)
  end
end

local scratch, current = {}, nil

local USUAL = {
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
}

local UNUSUAL = {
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

describe("a large value of a window", function()
  after_each(fixture.cleanup)

  for _, cases in ipairs { USUAL, UNUSUAL } do
    for name, handle in pairs(cases) do
      it("has the results of a small one if " .. name, function()
        local expected = run(handle, 0, 1000)
        assert.matches("sum", expected[1])
        for _, commit_every in ipairs { 1, 4, 1000 } do
          local output, starts = run(handle, 600, commit_every)
          assert.same(expected, output)
          if cases == USUAL then assert.equal(1, starts) end
        end
      end)
    end
  end

  it("is not decoded for each record, and keeps a bounded number of records", function()
    local seen, decoded, large = {}, 0, ("x"):rep(20000)
    local output = run(function(add, n, record)
      record.value = large
      add(function(value)
        if not seen[value] then seen[value], decoded = true, decoded + 1 end
        value.sum = value.sum + n
      end)
    end, 600, 100000, 1000)
    assert.matches("sum=number 500500", output[1])
    assert.is_true(decoded >= 18 and decoded < 400, decoded)
  end)
end)
