-- Changes on a real broker that a mirror must notice. spec/kafka/mirroring runs this.
local core = require "sediment.core"
local kafka = require "sediment.kafka.core"
local patient = require "kafka.patient"
local progress = require "sediment.mirror.progress"
local real = require "kafka.real"
local relay = require "kafka.relay"
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"

local PATIENCE_MS = 120000

describe("a mirror", function()
  local here, there, mirror

  before_each(function()
    support.now = sediment.now()
    here, there = sites.new {}, { path = real.PATH }
    there.topic, there.store, there.name = real.topic_of { partitions = 2 }
    assert(here.topic:alter { partitions = 2 })
  end)

  after_each(function()
    if mirror then mirror = mirror:close() and nil end
    real.close_all()
    relay.close_all()
    support.cleanup()
  end)

  local function start(from, to, id)
    mirror = assert(sediment.mirror {
      source = from.store, topic = from.name or "t", target = to.store,
      target_topic = to.name or "t", source_id = id,
    })
    assert(mirror:wait(PATIENCE_MS))
  end

  local function run_until(is_done)
    assert(real.await(60, function() return assert(mirror:run(50)) and is_done() end))
  end

  local function recreate()
    assert(there.store:delete_topic(there.name))
    assert(real.await(60, function()
      there.topic = there.store:topic(there.name, { partitions = 2 })
      return there.topic and there.topic:latest(0) == 0
    end))
  end

  local function put(site, value) assert(site.topic:append("k", value, { partition = 0 })) end

  it("that has sent nothing since its start notices a recreated target", function()
    put(here, "1")
    sites.mirror(here, there)
    start(here, there)
    recreate()
    put(here, "2")
    run_until(function() return sites.words(there) == "k=1 k=2" end)
  end)

  for _, policy in ipairs { "delete", "compact" } do
    it("sends its records to a deleted target that others have filled: " .. policy, function()
      assert(here.topic:alter { cleanup_policy = policy })
      assert(here.topic:append("own", "v", { partition = 0 }))
      start(here, there, "edge")
      recreate()
      for _ = 1, 5 do put(there, "other") end
      run_until(function() return sites.words(there):find "own=v" end)
      assert(mirror:wait(PATIENCE_MS))
      assert.equal(("k=other "):rep(5) .. "own=v", sites.words(there))
      assert.equal(0, mirror:stats().lost)
    end)
  end

  it("notices that too if a commit marker has the offset of its record", function()
    assert(here.topic:alter { cleanup_policy = "compact" })
    assert(there.topic:alter { cleanup_policy = "compact" })
    for _, key in ipairs { "a", "b" } do assert(here.topic:append(key, "v", { partition = 0 })) end
    local other = sites.new { partitions = 2, cleanup_policy = "compact" }
    start(here, there, "edge")
    recreate()
    assert(there.topic:alter { cleanup_policy = "compact" })
    for i = 1, 2 do
      put(other, i)
      sites.mirror(other, there, "other")
    end
    run_until(function() return sites.words(there):find "a=v b=v" end)
  end)

  local function warnings(...) return table.concat(sites.mirror(...).warnings) end

  -- Mirrors once, and lets `rewrite` encode each progress that is saved.
  local function with_progress(rewrite, ...)
    local encode = progress.encode
    rawset(progress, "encode", function(saved)
      return rewrite(progress.decode(encode(saved)), encode)
    end)
    local ok, why = pcall(sites.mirror, ...)
    rawset(progress, "encode", encode)
    assert(ok, why)
  end

  local function as_release_0_3(saved)
    local text = ("mirror 1\nt %s / / %d 0 0 / /"):format(saved.id, saved.records)
    for p = 0, #saved.partitions do
      local part, only = saved.partitions[p], progress.last(saved.partitions[p])
      local record = only and ("%d %s"):format(only.offset, only.digest) or "/ /"
      text = ("%s\n%d 0 %d %s %s"):format(text, part.offset, part.read_ms, record, record)
    end
    return text
  end

  for _, when in ipairs { "before", "after" } do
    it("with the progress of 0.3.0 notices a target refilled " .. when .. " its start", function()
      put(here, "own")
      with_progress(as_release_0_3, here, there, "edge")
      if when == "after" then
        start(here, there, "edge")
        assert.same({ {}, "k=own" }, { mirror:stats().warnings, sites.words(there) })
      end
      recreate()
      for _ = 1, 5 do put(there, "other") end
      if when == "before" then start(here, there, "edge") end
      run_until(function() return sites.words(there) == ("k=other "):rep(5) .. "k=own" end)
    end)
  end

  it("warns about a source that has no record left to recognize it by", function()
    put(there, "old")
    sites.mirror(there, here)
    recreate()
    put(there, "never mirrored")
    assert(there.topic:delete_records(1, 0))
    if kafka.topic_id(there.topic) then
      assert.matches("was replaced", select(2, sites.mirror(there, here)))
    else
      assert.matches("could identify it", warnings(there, here))
    end
  end)

  it("resumes silently after the records of an unchanged source have expired", function()
    local expired_ms = os.time() * 1000 - 2 * 3600 * 1000
    assert(there.topic:append("k", "old", { partition = 0, timestamp = expired_ms }))
    sites.mirror(there, here)
    assert(there.topic:alter { retention_ms = 3600 * 1000 })
    assert(here.topic:alter { retention_ms = -1 })
    assert(there.topic:delete_records(1, 0)) -- as retention does at its next check
    assert(real.await(60, function() return there.topic:config()["retention.ms"] == 3600000 end))
    put(there, "new")
    assert.equal("", warnings(there, here))
    assert.equal("k=old k=new", sites.words(here))
  end)

  it("deletes a key that was purged under a delete.retention.ms that it never saw", function()
    assert(there.topic:alter { cleanup_policy = "compact" })
    for _, key in ipairs { "gone", "kept" } do
      assert(there.topic:append(key, "v", { partition = 0 }))
    end
    with_progress(function(saved, encode)
      for _, part in pairs(saved.partitions) do part.read_ms = core.wall_ms() - 60000 end
      return encode(saved)
    end, there, here)
    assert(there.topic:alter {
      delete_retention_ms = 0, segment_ms = 1, min_cleanable_dirty_ratio = 0,
    })
    assert(there.topic:append("gone", nil, { partition = 0 }))
    assert(real.await(120, function()
      put(there, "tick")
      there.topic:wait(there.topic:latest(0), 200, 0)
      return not sites.words(there):find "gone"
    end))
    assert(there.topic:alter { delete_retention_ms = 86400000 })
    sites.mirror(there, here)
    assert.matches("gone%-$", sites.words(here))
  end)

  it("notices a source that was reloaded to the same offsets between two polls", function()
    put(there, "old")
    start(there, here)
    recreate()
    put(there, "new")
    run_until(function() return sites.words(here) == "k=old k=new" end)
  end)

  it("notices a source that was recreated right after a plain copy", function()
    put(there, "old")
    sites.copy(there, here)
    sites.mirror(there, here)
    recreate()
    put(there, "new")
    sites.mirror(there, here)
    assert.equal("k=old k=new", sites.words(here))
  end)

  it("holds a transaction back while an open one hides a part of it", function()
    start(there, here)
    local link = relay.start()
    local function producer(path, suffix)
      local store = patient(sediment.open, path,
        { transactional_id = there.name .. suffix, timeout_ms = 1000 })
      local topic = patient(store.topic, store, there.name)
      return store, function(...)
        local partitions = { ... }
        return store:transaction(function(tx)
          for _, p in ipairs(partitions) do tx:append(topic, suffix, "v", { partition = p }) end
        end)
      end
    end
    local slow, write_slowly = producer(link.path, "slow")
    local other, write = producer(real.PATH, "both")
    finally(function() return slow:close(), other:close() end)
    patient(write_slowly, 0)
    link:cut_at(relay.END_TXN)
    assert(real.await(60, function() return select(4, write_slowly(0)) == "unknown" end))
    patient(write, 0, 1)
    assert.equal("timeout", select(3, mirror:wait(500)))
    assert.equal(0, here.topic:latest(1))
    run_until(function() return mirror:stats().warnings[1] or sites.words(here):find "both" end)
  end)

  describe("behind an open transaction", function()
    local monotonic_ms, skipped_ms, stuck = core.monotonic_ms, 0, nil

    local function metric(name)
      local pattern = "\nsediment_mirror_" .. name .. "%b{} (%d+)"
      return tonumber(assert(here.store:metrics()):match(pattern))
    end

    -- Each round has a complete pass, which the clock does not interrupt.
    local function pass_seconds(seconds)
      for _ = 1, seconds / 2 do
        skipped_ms = skipped_ms + 2000
        assert(mirror:wait(PATIENCE_MS))
      end
    end

    before_each(function()
      function core.monotonic_ms() return monotonic_ms() + skipped_ms end
      assert(here.topic:alter { retention_ms = -1 })
      start(there, here)
      local link = relay.start()
      stuck = patient(sediment.open, link.path,
        { transactional_id = there.name, timeout_ms = 1000 })
      local topic = patient(stuck.topic, stuck, there.name)
      local function write()
        return stuck:transaction(function(tx) tx:append(topic, "tx", "v", { partition = 1 }) end)
      end
      patient(write)
      pass_seconds(20)
      link:cut_at(relay.END_TXN)
      assert(real.await(60, function() return select(4, write()) == "unknown" end))
      assert(there.topic:append("later", "v", { partition = 1 }))
    end)

    after_each(function()
      core.monotonic_ms = monotonic_ms
      stuck:close()
    end)

    it("warns after 10 seconds, also in the metrics, until that is aborted", function()
      pass_seconds(4)
      assert.same({}, mirror:stats().warnings)
      pass_seconds(12)
      local stats = mirror:stats()
      assert.matches("open transaction.*%-1 from offset %d", stats.warnings[1])
      assert.same({ "running", 0 }, { stats.state, stats.lag })
      assert.same({ 1, 0 }, { metric "warnings", metric "lag" })

      local successor = real.open { transactional_id = there.name }
      local topic = patient(successor.topic, successor, there.name)
      patient(successor.transaction, successor, function(tx) tx:append(topic, "next", "v") end)
      run_until(function() return here.topic:records { partition = 1, key = "later" }() end)
      assert.same({}, mirror:stats().warnings)
      run_until(function() return metric "warnings" == 0 end)
    end)
  end)
end)
