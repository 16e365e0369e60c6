local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("topic:erase", function()
  local path, store, topic

  before_each(function()
    path, store, topic = support.begin { cleanup_policy = "compact,delete" }
    assert(topic:append("ana", "SECRET") and topic:append("rui", "public"))
  end)
  after_each(support.cleanup)

  local function traces() return scripts.shell("grep -rl SECRET " .. scripts.quote(path)) end

  local function fails(expected_code, pattern)
    local report, message, code = topic:erase "ana"
    assert.same({ nil, expected_code }, { report, code })
    assert.matches(pattern, message)
  end

  it("clears segments, retired files, buffers and snapshots in every partition", function()
    assert(topic:append("ana", "SECRET") and topic:roll() and topic:compact())
    assert(topic:alter { partitions = 2, preallocate = true, segment_bytes = 9999 })
    assert(topic:append("ana", "SECRET", { partition = 1 }))
    assert(store:table("t", { snapshot = true }):close())
    local report = assert(topic:erase { "ana", "nobody" })
    assert.equal("", traces())
    assert.same(
      { 2, 2, { "nobody" }, support.now + 86400000 },
      { report.records, report.tombstones, report.absent, report.horizon }
    )
    assert.equal("rui=public ana- ana-", support.words(topic:records { partition = "all" }))
    assert.equal(1, store:table("t", { snapshot = true }):count())
    assert.equal(0, topic:erase("ana").tombstones)
  end)

  for _, name in ipairs { "int32", "int64", "double" } do
    it("erases a key of the format " .. name .. ", and fails if that is not named", function()
      assert(store:table("t", { shared = true, key_format = name }):put(42, "SECRET"))
      assert(topic:append("7", "public"))
      local report, message, code = topic:erase { "ana", 42, 7 }
      assert.same({ nil, "not_found" }, { report, code })
      assert.matches("key '42' was not erased, because the topic has it in the format " .. name,
        message)
      assert.same({ "42" }, topic:erase(42, { key_format = "string" }).absent)
      report = assert(topic:erase({ 42, "8" }, { key_format = name }))
      assert.same({ 1, 1, 8 }, { report.records, #report.absent, tonumber(report.absent[1]) })
      assert.equal("", traces())
      assert.same({ "42" }, topic:erase(42).absent)
    end)
  end

  it("rejects a key that does not fit its format, and a format that it cannot write", function()
    assert.error_matches(function() topic:erase("ana", { key_format = "int64" }) end,
      "bad argument #1 to 'erase' %(key: ")
    for _, name in ipairs { "connect", "int128" } do
      assert.error_matches(function() topic:erase("ana", { key_format = name }) end,
        "bad argument #2 to 'erase' %(key_format: ")
    end
    assert.equal(2, topic:latest())
  end)

  it("clears values before the log start, also under a policy script", function()
    assert(
      store:policy("p", "return { key = function() end }") and topic:alter { policy_script = "p" }
    )
    assert(topic:delete_records(1) and topic:erase "ana")
    assert.equal("", traces())
  end)

  it("retains a key that only looks like a window's", function()
    assert(topic:append("t", "{}") and topic:append("w0000000000100ana", "public"))
    assert.equal(1, topic:erase("ana").records)
    assert.equal(1, topic:erase("t").records)
  end)

  it("clears the headers of an earlier tombstone", function()
    assert(topic:append("ana", nil, { headers = { { "old", "SECRET" } } }))
    assert(topic:roll() and topic:compact() and topic:erase "ana")
    assert.equal("", traces())
  end)

  it("deletes the key from every partition before a compaction can fail", function()
    assert(store:policy("p", "return { key = error }"))
    assert(topic:alter { partitions = 2, policy_script = "p" })
    assert(topic:append("ana", "SECRET", { partition = 1 }))
    fails("policy", "deleted but not erased.*policy script")
    assert.equal("ana=SECRET ana-", support.words(topic:records { partition = 1 }))
  end)

  it("names copies that were left in the store", function()
    local file = path .. "/t-0/" .. disk.log(0)
    assert(topic:roll())
    scripts.shell(("cd %s && cp -r t-0 t-0.old && mkdir empty"):format(scripts.quote(path)))
    support.damaged()
    disk.copy(file, file .. ".bak")
    fails("policy", "%.bak .*delete it")
    os.remove(file .. ".bak")
    assert.same({ "t-0.old" }, topic:erase("ana").other_directories)
  end)

  it("clears a shared table, which stays usable", function()
    local shared = assert(store:table("t", { shared = true }))
    assert(topic:erase "ana")
    assert.equal("", traces())
    assert.same({ nil, "public" }, { shared:get "ana", shared:get "rui" })
    shared:close()
  end)

  it("clears a deleted topic of the same name", function()
    assert(store:delete_topic "t")
    assert(store:topic("t", { cleanup_policy = "compact" }):erase "ana")
    assert.equal("", traces())
  end)

  it("removes script checkpoints, but not for a key that never existed", function()
    local script = [[return { topics = { "t" }, checkpoint = true,
      on_record = function(r, s) s[r.key] = r.value end }]]
    disk.write(path .. "/../s.lua", script)
    support.succeeded(scripts.sediment(path .. "/..", "run", "s.lua", "--store", path))
    assert.equal(0, topic:erase("anna").checkpoints)
    assert.equal(1, topic:erase("ana").checkpoints)
    assert.equal("", traces())
  end)

  it("deletes a key for good in every partition, whatever its timestamps", function()
    assert(topic:alter { partitions = 4, cleanup_policy = "compact" })
    for p, ms in pairs { [1] = 3000000, [3] = -5 } do
      assert(topic:append("ana", "SECRET", { partition = p, timestamp = support.now + ms }))
    end
    assert(topic:append("ana", "SECRET", { partition = 2 }))
    assert(topic:append("ana", nil, { partition = 2 }))
    local live = assert(store:table "t")
    assert.equal(3, topic:erase("ana").tombstones)
    assert(live:update())
    assert.same({}, { live:get "ana", (store:table("t"):get "ana") })
    support.now = support.now + 2 * 86400000
    assert(topic:compact { force = true })
    assert.equal("rui=public", support.words(topic:records { partition = "all" }))
    assert.equal(1, store:table("t"):count())
  end)

  it("fails during the compaction lag, and succeeds after it", function()
    topic:alter { min_compaction_lag_ms = "1h" }
    fails("policy", "min.compaction.lag.ms %(1h%) prevents compaction until 2023%-11%-14T23:13:20Z")
    support.now = support.now + 3600000
    assert(topic:erase "ana")
    assert.equal("", traces())
  end)

  it("fails under a hold", function()
    for _, callback in ipairs { "segment", "key" } do
      assert(store:policy("hold", "return { " .. callback .. ' = function() return "keep" end }'))
      assert(topic:alter { policy_script = "hold" })
      fails("policy", "policy script 'hold'")
    end
    assert.equal("ana=SECRET rui=public ana-", support.words(topic:records()))
  end)

  it("fails on a file that it cannot clear or read", function()
    topic:roll()
    support.damaged()
    local file = path .. "/t-0/" .. disk.log(0)
    disk.copy(file, file .. ".stray")
    fails("policy", "%.stray")
    disk.write(file, (disk.read(file):gsub("public", "PUBLIC")))
    fails("corrupt", disk.log(0))
  end)

  it("names other topics with the key, and leaves them as they are", function()
    local letters = store:topic("letters", {})
    letters:append("ana", "SECRET")
    assert.same({ "letters" }, topic:erase("ana").other_topics)
    assert.equal("ana=SECRET", support.words(letters:records()))
  end)
end)
