-- Ordered tables against a sorted model, with seeded keys that stress the tree's abbreviations.
local of = require "state"
local ordered = require "ordered"
local support = require "support"

local function generator(seed)
  return function(n)
    seed = seed * 48271 % 2147483647
    return seed % n + 1
  end
end

local BYTES = { "\0", "\1", "a", "\127", "\128", "\254", "\255" }
local STEMS = { "", "t1/", "t1/\255", ("p"):rep(31), ("p"):rep(40), ("q"):rep(1100) }

local function binary(random)
  local key = STEMS[random(#STEMS)]
  for _ = 2, random(8) do key = key .. BYTES[random(#BYTES)] end
  return key
end

-- Each returns the key to write at step i, and a key to delete.
local WORKLOADS = {
  binary = function(random) return binary(random), binary(random) end,
  ascending = function(random, i) return ("%06d"):format(i), ("%06d"):format(random(4 * i)) end,
  descending = function(_, i) return ("%06d"):format(99999 - i) end,
  queue = function(_, i) return ("%06d"):format(i), ("%06d"):format(i - 300) end,
  tenants = function(random, i) return ("t%d/route/%06d"):format(random(40), i) end,
}

describe("an ordered table equals a sorted model", function()
  after_each(support.cleanup)

  local function compare(state, values, random)
    local sorted = ordered.sorted(values)
    local function bound()
      local key = sorted[random(#sorted + 1)] or ""
      return ({ key, key .. "\0", key:sub(1, -random(4)), binary(random) })[random(8)]
    end
    ordered.check(state, nil, sorted, values)
    for _ = 1, 8 do
      local o = { prefix = bound(), from = bound(), to = bound(), after = bound() }
      o.reverse, o.limit = random(2) == 1, ({ 1, 3, 100, 200 })[random(6)]
      if random(2) == 1 then o.prefix, o.to = nil, nil end
      ordered.check(state, o, ordered.select(sorted, o), values)
      local key = bound() or "5"
      local floor = ordered.select(sorted, { to = key .. "\0", reverse = true, limit = 1 })[1]
      local ceiling = ordered.select(sorted, { from = key, limit = 1 })[1]
      assert.same({ floor, values[floor] }, { state:floor(key) })
      assert.same({ ceiling, values[ceiling] }, { state:ceiling(key) })
    end
  end

  for name, workload in pairs(WORKLOADS) do
    it("with " .. name .. " keys", function()
      local path, store, topic = support.begin { cleanup_policy = "compact", partitions = 2 }
      local options, values, random = { shared = true, ordered = true }, {}, generator(#name)
      local reader = assert(support.open(path, { readonly = true }):table("t", options))
      local state
      local function write(key, value) values[key] = assert(topic:append(key, value)) and value end
      for i = 1, 6000 do
        local key, deleted = workload(random, i)
        write(key, "v" .. i)
        if deleted then write(deleted, nil) end
        if i % 1000 == 0 then
          assert(reader:update()) -- It is ahead of the file, which does not exist at first.
          compare(reader, values, random)
          state = state or assert(store:table("t", options))
          assert(state:update())
          compare(state, values, random)
        end
      end
      local sorted = ordered.sorted(values)
      while sorted[1] do
        for _ = 1, math.ceil(#sorted * 0.8) do write(table.remove(sorted, random(#sorted)), nil) end
        assert(reader:update())
        compare(reader, values, random)
        assert(state:update())
        compare(state, values, random)
      end
      assert.is_nil(state:stats().note)
      assert.equal("", of.contents(state))
    end)
  end
end)
