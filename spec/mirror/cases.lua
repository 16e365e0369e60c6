-- What a mirror does between any two kinds of store. A `kind` has `is_cluster`, and `open()`, which
-- returns a store and its path.
local busted = require "busted"
local sediment = require "sediment"
local support = require "support"

local after_each, before_each, it = busted.after_each, busted.before_each, busted.it
local assert = require "luassert"

local PATIENCE_MS = 120000

local function eventually(f)
  local until_ms = sediment.now() + PATIENCE_MS
  while not f() do assert(sediment.now() < until_ms, "timed out") end
end

local function words(topic, p) return support.words(topic:records { partition = p or 0 }) end

local function state_of(store, name)
  local state, list = assert(store:table(name)), {}
  for key, value in state:pairs() do list[#list + 1] = key .. "=" .. value end
  state:close()
  table.sort(list)
  return table.concat(list, " ")
end

local function put(topic, text, options)
  for key, value in text:gmatch "(%w+)[=-](%w*)" do
    assert(topic:append(key, value ~= "" and value or nil, options))
  end
end

return function(from_kind, to_kind, fresh)
  local from, to, to_path, name, copy, mirrors, logged
  local stderr = io.stderr

  before_each(function()
    support.now = sediment.now()
    from = from_kind.open()
    to, to_path = to_kind.open()
    name, copy, mirrors, logged = fresh(), fresh(), {}, {}
    rawset(io, "stderr", { write = function(_, text) logged[#logged + 1] = text end })
  end)

  after_each(function()
    rawset(io, "stderr", stderr)
    for _, mirror in ipairs(mirrors) do mirror:close() end
  end)

  local function start(options)
    options = options or {}
    options.source, options.target = options.source or from, options.target or to
    options.topic, options.target_topic, options.linger_ms = name, copy, 0
    mirrors[#mirrors + 1] = assert(sediment.mirror(options))
    return mirrors[#mirrors]
  end

  local function catch_up(mirror)
    assert(mirror:wait(PATIENCE_MS))
    return mirror:stats()
  end

  local function once(options)
    local mirror = start(options)
    catch_up(mirror)
    mirror:close()
    return mirror:stats()
  end

  local function target() return assert(to:topic(copy)) end

  local function recreate(config)
    assert(from:delete_topic(name))
    local topic
    eventually(function()
      topic = from:topic(name, config)
      return topic and topic:latest(0) == 0
    end)
    return topic
  end

  it("keeps records and partitions, resumes, and follows added partitions", function()
    local source = assert(from:topic(name, { partitions = 2 }))
    local now = sediment.now()
    put(source, "a=1 b-", { partition = 1, timestamp = now, headers = { h = "x" } })
    assert.equal(2, once { target = to_path }.records)
    assert.same(support.contents(source, 1), support.contents(target(), 1))
    put(source, "c=2", { partition = 1 })
    local mirror = start()
    catch_up(mirror)
    assert(source:alter { partitions = 3 })
    put(source, "d=3", { partition = 2 })
    eventually(function() return catch_up(mirror).records == 4 end)
    assert.same({ "", "a=1 b- c=2", "d=3" },
      { words(target(), 0), words(target(), 1), words(target(), 2) })
    assert.same({ "running", 0, 0 },
      { mirror:stats().state, mirror:stats().lag, mirror:stats().lost })
  end)

  it("gives each source its own progress and header", function()
    local source = assert(from:topic(name, {}))
    put(source, "a=1")
    once { source_id = "one" }
    put(source, "b=2")
    local stopped = start { source_id = "two" }
    local _, message = stopped:wait(PATIENCE_MS)
    stopped:close()
    assert.matches("Use the source id 'one' again", message)
    once { source_id = "two", accept = message:match "%-%-accept (%x+)" }
    once { source_id = "one" }
    local found = {}
    for _, key, _, _, headers in target():records() do
      assert.equal("sediment.source", headers[1][1])
      found[#found + 1] = key .. "@" .. headers[1][2]
    end
    assert.equal("a@one a@two b@two b@one", table.concat(found, " "))
    assert.equal("exists", select(3, start():wait(PATIENCE_MS)))
  end)

  it("lets only one mirror of an id write", function()
    local source = assert(from:topic(name, {}))
    put(source, "a=1")
    local first = start { source_id = "edge" }
    catch_up(first)
    local second = start { source_id = "edge", name = "other" }
    if to_kind.is_cluster then
      catch_up(second)
      put(source, "b=2")
      assert.equal("fenced", select(3, first:wait(PATIENCE_MS)))
    else
      assert.equal("timeout", select(3, second:wait(0)))
      assert.equal(from_kind.is_cluster and "standby" or "retrying", second:stats().state)
      put(source, "b=2")
      first:close()
    end
    catch_up(second)
    assert.equal("a=1 b=2", words(target()))
  end)

  it("stops at a rejected record, or sends it to the dead letters", function()
    local source, dead = assert(from:topic(name, {})), fresh()
    assert(to:topic(copy, {
      cleanup_policy = "compact", max_message_bytes = 5000, compression_type = "uncompressed",
    }))
    put(source, "a=1 b=2")
    assert(source:append(nil, "keyless"))
    assert(source:append("large", ("x"):rep(6000)))
    for i = 1, 20 do assert(source:append("k" .. i, ("x"):rep(1000))) end
    local mirror = start()
    local _, message, code = mirror:wait(PATIENCE_MS)
    assert.same({ "invalid_record", "failed" }, { code, mirror:stats().state })
    assert.is_truthy(message:find(name .. "-0@2", 1, true))
    assert.equal("a=1 b=2", words(target()))
    mirror:close()
    local stats = once { dead_letter = dead }
    assert.same({ 22, 2 }, { stats.records, stats.rejected })
    assert.equal(22, #support.collect(target():records()))
    local letters = support.collect(assert(to:topic(dead)):records())
    assert.same({ 2, "keyless", "large" }, { #letters, letters[1].value, letters[2].key })
    assert.same({ "__connect.errors.offset", "3" }, letters[2].headers[3])
  end)

  it("finds rejected records in a backlog", function()
    local source, dead = assert(from:topic(name, {})), fresh()
    assert(to:topic(copy, {
      cleanup_policy = "compact", max_message_bytes = 50000, compression_type = "uncompressed",
    }))
    for i = 0, 1 do
      local batch = {}
      for j = 1, 99 do batch[j] = { key = "k" .. i * 99 + j, value = "v" } end
      assert(source:append_batch(batch))
      assert(source:append(i == 0 and "large" or nil, ("x"):rep(i == 0 and 60000 or 1)))
    end
    local stats = once { dead_letter = dead }
    assert.same({ 2 * 99, 2 }, { stats.records, stats.rejected })
    for i, record in ipairs(support.collect(target():records())) do
      assert.equal("k" .. i, record.key)
    end
  end)

  it("counts the records that expired before they were mirrored", function()
    local source = assert(from:topic(name, {}))
    put(source, "a=1")
    once()
    put(source, "b=2 c=3 d=4")
    assert(source:delete_records(3))
    assert.equal(2, once().lost)
    assert.matches("offsets 1 to 2 of .* were deleted before", table.concat(logged))
    assert.same({ 2, "a=1 d=4" }, { once().lost, words(target()) })
  end)

  it("goes on with the records of a recreated source", function()
    put(assert(from:topic(name, {})), "a=1 b=2")
    local mirror = start()
    catch_up(mirror)
    put(recreate {}, "c=3 d=4 e=5")
    eventually(function() return catch_up(mirror).records == 5 end)
    assert.equal("a=1 b=2 c=3 d=4 e=5", words(target()))
  end)

  it("converges on a recreated compacted source, and never shows an empty table", function()
    local config = { cleanup_policy = "compact", partitions = 3 }
    put(assert(from:topic(name, config)), "a=1 b=1 c=1 d=1 e=1 f=1")
    once()
    local lost = {}
    local state = assert(to:table(copy, { on_change = function(key, value)
      if not value then lost[key] = true end
    end }))
    config.partitions = 2
    put(recreate(config), "a=2 b=2 c=2 g=2")
    once()
    assert(state:update())
    assert.equal("a=2 b=2 c=2 g=2", state_of(to, copy))
    assert.same({ d = true, e = true, f = true }, lost)
  end)

  it("shows a recreated source's value that is older than a deletion in the old one", function()
    local config, now = { cleanup_policy = "compact", partitions = 2 }, sediment.now()
    put(assert(from:topic(name, config)), "a=1 a-", { partition = 1, timestamp = now })
    once()
    put(recreate(config), "a=2", { partition = 0, timestamp = now - 5000 })
    once()
    assert.equal("a=2", state_of(to, copy))
  end)

  it("starts again if the target was deleted", function()
    put(assert(from:topic(name, {})), "a=1 b=2")
    once()
    assert(to:delete_topic(copy))
    eventually(function() return not to:topic(copy) end)
    once()
    assert.equal("a=1 b=2", words(target()))
  end)

  for _, policy in ipairs { "delete", "compact" } do
    it("notices a reloaded source whose last row is the same, with " .. policy, function()
      local config, time = { cleanup_policy = policy }, { timestamp = sediment.now() }
      put(assert(from:topic(name, config)), "a=1 b=1 c=1 d=1 e=1", time)
      once { source_id = "shop" }
      put(recreate(config), "a=2 b=2 c=2 d=2 e=1", time)
      once { source_id = "shop" }
      assert.equal("a=2 b=2 c=2 d=2 e=1", state_of(to, copy))
    end)

    it("sends again what a deleted target has lost, with " .. policy, function()
      local config = { cleanup_policy = policy }
      put(assert(from:topic(name, config)), "a=1 b=1")
      once { source_id = "one" }
      assert(to:delete_topic(copy))
      eventually(function()
        local again = to:topic(copy, config)
        return again and again:latest() == 0
      end)
      put(target(), "x=1 y=1 z=1")
      assert.equal(0, once { source_id = "one" }.lost)
      assert.equal("a=1 b=1 x=1 y=1 z=1", state_of(to, copy))
    end)

    it("resumes silently behind another source's records, with " .. policy, function()
      local source = assert(from:topic(name, { cleanup_policy = policy }))
      for i = 1, 3 do
        put(source, "a=" .. i .. " b=" .. i)
        local stats = once { source_id = "one" }
        assert.same({ 2 * i, 0, {} }, { stats.records, stats.lost, stats.warnings })
        put(target(), "x=1 y=1")
      end
      assert.same({}, logged)
    end)
  end

  if from_kind.is_cluster then
    return it("deletes a key whose tombstone the broker has removed", function()
      local source = assert(from:topic(name, {
        cleanup_policy = "compact", delete_retention_ms = 0, segment_ms = 1,
        min_cleanable_dirty_ratio = 0,
      }))
      put(source, "gone=1 kept=1")
      once()
      put(source, "gone-")
      eventually(function()
        put(source, "tick=1")
        source:wait(source:latest(), 200)
        return not words(source):find "gone"
      end)
      once()
      assert.equal("kept=1 tick=1", state_of(to, copy))
      assert.matches("gone%-$", words(target()))
    end)
  end

  it("deletes the keys whose tombstones it has missed, but not those of other sources", function()
    local config = { cleanup_policy = "compact", delete_retention_ms = 0 }
    local source, other = assert(from:topic(name, config)), from_kind.open()
    assert(to:topic(copy, { cleanup_policy = "compact" }))
    put(source, "a=1 shared=1 b=1") -- Its last record stays, so only the purge floor tells.
    once { source_id = "one" }
    put(assert(other:topic(name, config)), "c=2 shared=2")
    once { source_id = "two", source = other }
    put(source, "a- shared- d=1")
    support.purge(source)
    once { source_id = "one" }
    assert.equal("b=1 c=2 d=1 shared=2", state_of(to, copy))
    assert.matches(" d=1 a%-$", words(target()))
  end)

  it("resumes a source that takes its id back from another", function()
    local source, other = assert(from:topic(name, {})), from_kind.open()
    put(source, "a=1")
    put(assert(other:topic(name, {})), "x=1 y=1")
    once { source_id = "edge" }
    once { source_id = "edge", source = other }
    put(source, "b=1")
    once { source_id = "edge" }
    assert.equal("a=1 x=1 y=1 b=1", words(target()))
  end)
end
