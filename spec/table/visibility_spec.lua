-- A batch becomes visible in a table all at once.
local core = require "sediment.core"
local state_spec = require "state"
local steps = require "sediment.table.shared.update_steps"
local support = require "support"

local contents, put = state_spec.contents, state_spec.put

local KEYS = 2000

-- Each version overwrites the keys "k", and moves a block of other keys to its own prefix.
local function append_version(topic, version, keys)
  local count = topic:partitions()
  for p = 0, count - 1 do
    local batch = {}
    for i = 1 + p, keys or KEYS, count do
      batch[#batch + 1] = { key = "k" .. i, value = "soon replaced" }
      batch[#batch + 1] = { key = "k" .. i, value = tostring(version) }
      batch[#batch + 1] = { key = ("v%d/%d"):format(version - 1, i) }
      batch[#batch + 1] = { key = ("v%d/%d"):format(version, i), value = tostring(version) }
    end
    assert(topic:append_batch(batch, { partition = p }))
  end
end

-- Checks that every kind of read shows the same version, and returns it.
local function version_of(state)
  local version, count = state:get "k1", 0
  for key, value in state:pairs() do
    if value ~= version or (key:match "^v(%d+)" or version) ~= version then
      error(("%s is %s in version %s"):format(key, value, version))
    end
    count = count + 1
  end
  assert.same({ 2 * KEYS, 2 * KEYS }, { count, state:count() })
  assert.equal(version, (state:entry("k" .. KEYS)))
  assert.is_nil(state:get(("v%d/1"):format(version + 1)))
  return tonumber(version)
end

local function offsets_of(state, count)
  local sum = 0
  for p = 0, count - 1 do sum = sum + state:offset(p) end
  return sum
end

describe("a batch", function()
  after_each(support.cleanup)

  for _, case in ipairs { { 1, false }, { 3, true } } do
    local partitions, ordered = case[1], case[2]

    it(("appears at once in a shared table of %d partitions"):format(partitions), function()
      local config = { cleanup_policy = "compact", partitions = partitions }
      local path, store, topic = support.begin(config)
      local options = { shared = true, ordered = ordered }
      append_version(topic, 1)
      local state = assert(store:table("t", options))
      local readonly = assert(support.open(path, { readonly = true }):table("t", options))
      for version = 2, 3 do
        append_version(topic, version)
        local count, watcher = 0, nil
        repeat -- Each step is another writer's, as if the last one had been killed.
          local map = assert(core.map_open(topic))
          assert(map:step(true))
          map:close()
          count = count + 1
          local is_new = state:get "k1" == tostring(version)
          if count % 16 == 1 or is_new then
            assert.equal(is_new and version or version - 1, version_of(state))
            assert.equal(version_of(state), version_of(readonly))
          end
          local shown = is_new and version or version - 1
          assert.equal(shown * 4 * KEYS, offsets_of(state, partitions))
          if not is_new then
            if watcher then watcher:close() end
            watcher = state:watch { prefix = "k" }
            assert.is_nil(select(2, watcher.cursor:next()))
          end
        until is_new
        assert.is_true(count > 3)
        local changes = 0
        while watcher:poll(0) do changes = changes + 1 end
        assert.equal(2 * KEYS, changes)
        watcher:close()
      end
      assert.is_nil(state:stats().note)
    end)
  end

  it("that is being applied does not hide later records from an update", function()
    local _, store, topic = state_spec.begin()
    local state = assert(store:table("t", { shared = true }))
    append_version(topic, 1)
    assert.equal(steps.MORE, (state.map:step(true)))
    assert.equal(0, state:count())
    assert(state:put("k1", "mine"))
    assert.same({ "mine", "1" }, { state:get "k1", state:get "k2" })
  end)

  it("keeps the file small while a long backlog is applied", function()
    local _, store, topic = state_spec.begin()
    append_version(topic, 1, 100)
    local state = assert(store:table("t", { shared = true, ordered = true }))
    for version = 2, 300 do append_version(topic, version, 100) end
    local status, build, cut
    repeat
      status, build, cut = assert(state.map:step(true, build, cut))
      assert.is_true(state:stats().file_bytes < 1000000)
      assert.equal(200, state:count())
    until status == steps.DONE
    assert.equal("300", state:get "k100")
  end)

  it("that a range has begun to show is not missing its new keys", function()
    local _, store, topic = state_spec.begin()
    put(topic, "a=1 b=1 d=1")
    local state, seen = assert(store:table("t", { shared = true, ordered = true })), {}
    for key, value in state:range() do
      seen[#seen + 1] = key .. value
      if key == "a" then
        assert(topic:append_batch { { key = "b", value = "2" }, { key = "c", value = "2" } })
        assert(state:update())
      end
    end
    assert.same({ "a1", "b2", "c2", "d1" }, seen)
  end)

  it("appears at once to a read-only user whose update yields", function()
    local path, store, topic = support.begin { cleanup_policy = "compact", partitions = 2 }
    append_version(topic, 1)
    assert(store:table("t", { shared = true })):close()
    local state = assert(support.open(path, { readonly = true }):table("t", { shared = true }))
    append_version(topic, 2)
    local pause, pauses = steps.pause, 0
    finally(function() steps.pause = pause end)
    steps.pause = function() return coroutine.yield() end
    local update = coroutine.wrap(function() return assert(state:update()) end)
    while not update(true) do
      pauses = pauses + 1
      if pauses == 1 then append_version(topic, 3) end
      if pauses % 6 == 1 then assert.equal(1, version_of(state)) end
    end
    assert.is_true(pauses > 3)
    assert.same({ 2, 8 * KEYS }, { version_of(state), offsets_of(state, 2) })
  end)

  describe("in an in-memory table", function()
    local function pausing(store, options)
      local seen, state = {}, nil
      function options.on_change()
        if not state then return end
        seen[#seen + 1] = contents(state)
        coroutine.yield()
      end
      state = assert(store:table("t", options))
      return state, seen, coroutine.wrap(function() return assert(state:update()) end)
    end

    it("appears at once to other coroutines, and record by record to callbacks", function()
      local _, store, topic = state_spec.begin()
      put(topic, "a=1 b=1")
      local state, seen, update = pausing(store, { index = { by_value = tostring } })
      local watcher = state:watch()
      assert(topic:append_batch {
        { key = "a", value = "2" }, { key = "b" }, { key = "c", value = "2" },
      })
      while not update() do
        assert.same({ "a=1 b=1", 2, 2 }, { contents(state), state:count(), state:offset() })
        assert.same({ "1", 1 }, { state:get "b", (select(2, state:entry "b")) })
        assert.same({ 2, 0 }, { state:count("by_value", "1"), state:count("by_value", "2") })
        local found = {}
        for key, value in state:lookup("by_value", "1") do found[key] = value end
        assert.same({ a = "1", b = "1" }, found)
        assert.is_nil(state:lookup("by_value", "2")())
        assert.is_nil((watcher:poll(0)))
      end
      assert.same({ "a=2 b=1", "a=2", "a=2 c=2" }, seen)
      assert.same({ "a=2 c=2", "a" }, { contents(state), (watcher:poll(0)) })
    end)

    local function commit(store, topic, records)
      assert(store:transaction(function(tx)
        for _, record in ipairs(records) do tx:append(topic, record[1], record[2], record[3]) end
      end))
    end

    it("is visible before on_change reports a transaction, record by record", function()
      local _, store, topic = state_spec.begin()
      put(topic, "a=1 b=1")
      local seen, state = {}, nil
      local function note(key, new, old)
        if not state then return end
        seen[#seen + 1] = ("%s %s>%s: %s, %d, %d, %d"):format(key, tostring(old), tostring(new),
          contents(state), state:count(), state:count("by_value", "2"), state:offset())
        coroutine.yield()
      end
      state = assert(store:table("t", { on_change = note, index = { by_value = tostring } }))
      commit(store, topic, { { "a", "2" }, { "b" }, { "a", "2" }, { "c", "2" }, { "a", "3" } })
      local update = coroutine.wrap(function() return assert(state:update()) end)
      local changes = update()
      while not changes do
        assert.same({ "a=3 c=2", 2, 7 }, { contents(state), state:count(), state:offset() })
        changes = update()
      end
      assert.equal(5, changes)
      assert.same({
        "a 1>2: a=2 b=1, 2, 1, 3", "b 1>nil: a=2, 1, 1, 4", "c nil>2: a=2 c=2, 2, 2, 6",
        "a 2>3: a=3 c=2, 2, 1, 7",
      }, seen)
    end)

    it("is looked up by on_change without a visit to each key of the transaction", function()
      local published = require "sediment.table.memory.published"
      local _, store, topic = state_spec.begin()
      local records, found, visits, entry, state = {}, 0, 0, published.entry, nil
      local function look_up(_, place)
        for _ in state:lookup("by_value", place) do found = found + 1 end
        found = found + state:count("by_value", place)
      end
      state = assert(store:table("t", { on_change = look_up, index = { by_value = tostring } }))
      for i = 1, 400 do records[i] = { "k" .. i, "v" .. i % 100 } end
      commit(store, topic, records)
      finally(function() published.entry = entry end)
      function published.entry(...)
        visits = visits + 1
        return entry(...)
      end
      assert(state:update())
      assert.same({ 2000, 1600 }, { found, visits })
    end)

    it("is not reported while a failure hides its transaction", function()
      local _, store, topic = state_spec.begin()
      local seen, is_broken = {}, true
      local state = assert(store:table("t", {
        decode = function(text) return assert(not (is_broken and text == "2")) and text end,
        on_change = function(key) seen[#seen + 1] = key end,
      }))
      commit(store, topic, { { "a", "1" }, { "b", "2" } })
      assert.is_false((pcall(state.update, state)))
      assert.same({ "", {} }, { contents(state), seen })
      is_broken = false
      assert(state:update())
      assert.same({ "a=1 b=2", { "a", "b" } }, { contents(state), seen })
    end)

    it("has the rest of a transaction reported after on_change has failed", function()
      local _, store, topic = state_spec.begin()
      local seen = {}
      local function note(key)
        seen[#seen + 1] = key
        assert(key ~= "b")
      end
      local state = assert(store:table("t", { on_change = note, snapshot = "s" }))
      commit(store, topic, { { "a", "1" }, { "b", "1" }, { "c", "1" } })
      assert.is_false((pcall(state.update, state)))
      assert.same({ "a=1 b=1 c=1", { "a", "b" } }, { contents(state), seen })
      assert.equal("busy", (select(3, state:snapshot())))
      assert.same({ 1, { "a", "b", "c" } }, { (state:wait(0)), seen })
      assert(state:snapshot())
    end)

    it("shows what on_change has reported, although a transaction follows", function()
      local _, store, topic = state_spec.begin()
      local function fail()
        commit(store, topic, { { "b", "1" }, { "c", "1" } })
        error "failed"
      end
      local state = assert(store:table("t", { on_change = fail }))
      put(topic, "a=1")
      assert.is_false((pcall(state.update, state)))
      assert.equal("a=1", contents(state))
    end)

    it("stays hidden when its update is dropped, until the next one", function()
      local _, store, topic = state_spec.begin()
      put(topic, "a=1 b=1")
      local state, pauses = assert(store:table "t"), true
      state.on_change = function() if pauses then coroutine.yield() end end
      put(topic, "a=2 b=2")
      coroutine.wrap(function() state:update() end)()
      collectgarbage()
      collectgarbage()
      assert.same({ "a=1 b=1", 0 }, { contents(state), (select(2, state:entry "a")) })
      pauses = false
      assert(state:update())
      assert.equal("a=2 b=2", contents(state))
    end)

    it("is not split by appends between the reads of two partitions", function()
      local _, store, topic = support.begin { cleanup_policy = "compact", partitions = 2 }
      local function append(value)
        assert(topic:append_batch({ { key = "a", value = value } }, { partition = 0 }))
        assert(topic:append_batch({ { key = "b", value = value } }, { partition = 1 }))
      end
      local state, _, update = pausing(store, {})
      append "1"
      update()
      append "2"
      repeat until update()
      assert.equal("a=1 b=1", contents(state))
      assert.equal(2, coroutine.wrap(function()
        state.on_change = false
        return state:wait(5000)
      end)())
    end)
  end)
end)
