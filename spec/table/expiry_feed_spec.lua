local sediment = require "sediment"
local support = require "support"

local KINDS = {
  { name = "in memory" },
  { name = "in a shared table", shared = true },
  { name = "in an ordered table", shared = true, ordered = true },
  { name = "through an overlay", shared = true, readonly = true },
  { name = "through an overlay without a file", shared = true, readonly = true, no_file = true },
}
local TTL, SWEEP_MS = { ttl = "1s" }, 5000
local FILLER = ("x"):rep(100000)

local now, store, topic, writer, state, watcher, called

local function note(events, key, value)
  if key ~= "filler" then events[key] = (events[key] or "") .. (value or "-") end
end

local function open(kind, partitions)
  local path = support.path()
  local function clock() return now end
  now, called = sediment.now(), {}
  store = support.open(path, { clock = clock, background = false })
  topic = assert(store:topic("t", { partitions = partitions }))
  writer = assert(store:table("t", { shared = not kind.no_file }))
  local from = kind.readonly and support.open(path, { clock = clock, readonly = true }) or store
  state = assert(from:table("t", {
    shared = kind.shared, ordered = kind.ordered,
    on_change = function(key, value) note(called, key, value) end,
  }))
  watcher = state:watch()
end

-- The values of each key since the last call, with "-" for a deletion.
local function drain(of)
  local events = {}
  while true do
    local key, value = of:poll(0)
    if not key then return assert(not value, value) and events end
    note(events, key, value)
  end
end

local function expect(events, message)
  assert.same(events, drain(watcher), message)
  assert.same(events, called, message)
  called = {}
end

local function rewrite_file()
  for _ = 1, 6 do assert(writer:put("filler", FILLER)) end
end

local WRITES = {
  function(key, value, options) return writer:put(key, value, options) end,
  function(key, value, options) return topic:append(key, value, options) end,
  function(key, value, options)
    return store:transaction(function(tx) tx:put(writer, key, value, options) end)
  end,
}

local function run_history(seed)
  local history, deadlines, events = "seed " .. seed, {}, {}
  local function random(n)
    seed = seed * 16807 % 2147483647
    return seed % n + 1
  end
  for step = 1, 300 do
    local key, choice = "k" .. random(3), random(40)
    if choice <= 22 then
      local options = random(4) > 1 and TTL or nil
      if (deadlines[key] or math.huge) <= now then note(events, key, nil) end
      note(events, key, step .. " ")
      assert(WRITES[choice > 12 and 2 or random(3)](key, step .. " ", options))
      deadlines[key] = options and now + 1000 or math.huge
    elseif choice <= 25 and deadlines[key] then
      assert(topic:append(key, nil))
      note(events, key, nil)
      deadlines[key] = nil
    elseif choice <= 34 then
      now = now + 500
    elseif choice == 35 then
      rewrite_file()
    else
      expect(events, history .. ", step " .. step)
      events = {}
    end
  end
end

for _, kind in ipairs(KINDS) do
  describe("an expiry " .. kind.name, function()
    after_each(support.cleanup)

    it("is reported before the value that add or incr writes", function()
      open(kind)
      assert(writer:add("a", "1", TTL))
      now = now + 1000
      assert(writer:add("a", "1", TTL))
      expect { a = "1-1" }
      now = now + 999
      assert(writer:incr "a")
      now = now + 1
      assert(writer:incr("a", 1, { init = 0 }))
      expect { a = "2-1" }
    end)

    it("is reported once if maintenance appends its tombstone", function()
      open(kind)
      assert(writer:put("a", "1", TTL))
      expect { a = "1" }
      now = now + SWEEP_MS
      assert(store:maintain())
      expect { a = "-" }
      assert(writer:put("a", "2"))
      expect { a = "2" }
    end)

    it("is reported to a watcher that began after the write", function()
      open(kind)
      assert(writer:put("deleted", "1", TTL))
      assert(topic:append("deleted", nil))
      assert(topic:append("a", "1", TTL))
      assert(state:update())
      local late = state:watch()
      now = now + 1000
      assert(topic:append("a", "2") and topic:append("deleted", "2"))
      assert.same({ a = "-2", deleted = "2" }, drain(late))
    end)

    it("is reported when the key moves to another partition", function()
      open(kind, 2)
      assert(topic:append("a", "1", { ttl = "1s", partition = 1 }))
      expect { a = "1" }
      now = now + 1000
      assert(topic:append("a", "2", { ttl = "1s", partition = 0 }))
      expect { a = "-2" }
      now = now + 1000
      assert(writer:put("a", "3"))
      expect { a = "-3" }
    end)

    it("is reported when the log no longer has the expired record", function()
      open(kind)
      assert(writer:put("a", "1", TTL))
      expect { a = "1" }
      rewrite_file()
      now = now + 1000
      assert(topic:delete_records((assert(writer:put("a", "2")))))
      expect { a = "-2" }
    end)

    it("is not inferred from a timestamp in the future", function()
      open(kind)
      assert(writer:put("a", "1", TTL))
      assert(writer:put("a", "2", { timestamp = now + 2000 }))
      expect { a = "12" }
    end)

    it("is not inferred from an append that is dated before the deadline", function()
      open(kind)
      assert(writer:put("a", "1", TTL))
      local late = state:watch()
      now = now + 1000
      expect { a = "1" }
      assert(topic:append("a", "2", { timestamp = now - 1 }))
      expect { a = "2" }
      assert.matches("^1?2$", drain(late).a) -- Both watchers agree, whenever they poll.
    end)

    it("is reported exactly once in random histories", function()
      for seed = 1, tonumber(os.getenv "HISTORIES") or 2 do
        open(kind, seed % 2 + 1)
        run_history(seed)
        support.cleanup()
      end
    end)
  end)
end

describe("an expiry in memory", function()
  after_each(support.cleanup)

  it("is kept by a full queue", function()
    open(KINDS[1])
    for i = 1, 10001 do assert(topic:append("filler", i)) end
    for i = 1, 3 do
      assert(topic:append("a", i, TTL) and topic:append("b", i, TTL))
      now = now + 1000
    end
    assert(topic:append("b", nil))
    assert.same({ a = "--3", b = "---" }, drain(watcher))
  end)

  it("does not lose the new value if on_change raises", function()
    open(KINDS[1])
    local calls = {}
    local raising = assert(store:table("t", { on_change = function(_, new, old)
      calls[#calls + 1] = tostring(old) .. ">" .. tostring(new)
      assert(new, "expired")
    end }))
    assert(raising:put("a", "1", TTL))
    now = now + 1000
    assert.error_matches(function() raising:put("a", "2") end, "expired")
    assert.equal(1, raising:update())
    assert.same({ "nil>1", "1>nil", "nil>2" }, calls)
    assert.same({ "2", 1 }, { raising:get "a", raising:count() })
  end)
end)

describe("an expiry before a write with an earlier timestamp", function()
  after_each(support.cleanup)

  for i, kind in ipairs(KINDS) do
    it("is reported " .. kind.name, function()
      open(kind, i % 2 * 2 + 1)
      local options = { ttl = "1s", timestamp = now - 5000 }
      assert(writer:put("k", "a", options))
      expect { k = "a" }
      for _, write in ipairs { WRITES[1], WRITES[3] } do
        assert(writer:put("k", "x") and topic:append("k", "y", options)) -- The writer is behind.
        now = now + 1000
        assert(write("k", "b", options) and write("k", "c", options))
        expect { k = "xy-bc" }
      end
    end)
  end

  it("has a marked tombstone", function()
    open(KINDS[1], 1)
    assert(writer:put("k", "a", { ttl = "1s" }))
    now = now + 1000
    assert(writer:put("k", "b", { timestamp = now - 5000 }))
    local tombstone = support.collect(topic:records())[2]
    assert.same({ nil, { { "sediment.expired" } } }, { tombstone.value, tombstone.headers })
  end)
end)
