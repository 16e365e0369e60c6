local disk = require "disk"
local fixture = require "tiering.fixture"
local sediment = require "sediment"
local support = require "support"

local offsets, raised = fixture.offsets, support.raised

describe("tiered storage", function()
  after_each(fixture.cleanup)

  it("uploads closed segments and their indexes unchanged", function()
    local f = fixture.new { local_retention_bytes = -2 }:fill(2, 9000):maintain()
    assert.equal("both both local", f:tiers())
    assert.same({ 2, 4 }, { #f:keys "log$", #f:keys "index$" })
    for _, key in ipairs(f:keys "/000") do
      assert.is_true(disk.read(f.path .. key:match "/.*") == f:read(key), key)
    end
    assert.same({ 20, 0 }, { f:stats().end_offset, f:stats().pending_segments })
    local before = f:fingerprint()
    assert.equal(before, f:maintain():fingerprint())
  end)

  it("applies local retention by size", function()
    local f = fixture.new { local_retention_bytes = 15000 }:fill(4, 1000):maintain()
    assert.equal("remote remote both both local", f:tiers())
    assert.equal(3, #disk.list(f.path .. "/t-0", ".log"))
    assert.same({ 0, 20 }, { f.topic:earliest(), f:stats().local_start_offset })
  end)

  it("applies local retention by time, also to an idle active segment", function()
    local f = fixture.new { local_retention_bytes = -2, local_retention_ms = "15s" }:fill(3)
    f.topic:append("k", 30)
    assert.equal("remote both both local", f:maintain():tiers())
    support.now = support.now + 16000
    assert.equal("remote remote remote remote local", f:maintain():tiers())
    assert.equal("0-30", offsets(f.topic))
  end)

  for name, limit in pairs { retention_ms = "15s", retention_bytes = 15000 } do
    it("applies " .. name .. " to both tiers", function()
      local f = fixture.new():fill(3, 1000):maintain():fill(1, 1000)
      assert(f.topic:alter { [name] = limit })
      f:maintain():reopen()
      assert.same({ "20-39", 2 }, { offsets(f.topic), #f:keys "log$" })
    end)
  end

  it("deletes records in the tier", function()
    local f = fixture.new():fill(3):maintain()
    assert.equal(15, f.topic:delete_records(15))
    f:reopen()
    assert.same({ "15-29", 2 }, { offsets(f.topic), #f:maintain():keys "log$" })
    assert.equal(30, f.topic:delete_records(30))
    assert.same({ "", 0 }, { offsets(f.topic), #f:maintain():keys "/000" })
  end)

  it("lists no segment whose objects another process has deleted", function()
    local f = fixture.new():fill(3):maintain()
    assert.equal(0, f.topic:segments()[1].base_offset)
    assert(f.topic:delete_records(20))
    local other = support.start(f.path,
      [[print(require("sediment").open(arg[1], { background = false }):maintain().failed)]])
    assert.equal("0\nstatus 0\n", other:read "*a")
    assert.same({ 1, 20 }, { #f:keys "log$", f.topic:segments()[1].base_offset })
  end)

  it("deletes a topic's objects, and keeps a new topic of that name apart", function()
    local f = fixture.new():fill(3):maintain()
    assert(f.store:delete_topic "t")
    f.topic = f.store:topic("t", f.config)
    assert.equal(1, #f:fill(1):maintain():keys "log$")
    assert.equal("0-9", offsets(f.topic))
    assert(f.store:delete_topic "t")
    assert.equal("busy", select(3, f.store:unset_defaults { "remote.storage.url" }))
    assert.same({ "sediment.tier" }, f:maintain():keys())
    assert(f.store:unset_defaults { "remote.storage.url" })
  end)

  it("follows a tier that has moved to a directory", function()
    local f, moved = fixture.new():fill(1):maintain(), support.foreign()
    local options = { options = { ["remote.storage.url"] = "file://" .. moved } }
    f.store:close()
    assert.equal("unavailable", select(3, sediment.open(f.path, options)))
    for _, key in ipairs(f:keys()) do
      fixture.sh("mkdir -p " .. (moved .. key):match ".*/")
      disk.write(moved .. key, f:read(key))
      f:write(key)
    end
    f:reopen(options)
    assert.equal("0-19", offsets(f:fill(1):maintain().topic))
  end)

  it("keeps its URL when the new one is not its tier", function()
    local f = fixture.new():fill(1):maintain()
    local options = { options = { ["remote.storage.url"] = f.url .. "x" } }
    assert.equal("unavailable", select(3, sediment.open(f.path, options)))
    assert.same({ f.url, "0-9" }, { f.store:tier().url, offsets(f.topic) })
  end)

  it("does not create the parents of a directory, which may be a mount point", function()
    local options = { ["remote.storage.url"] = "file://" .. support.foreign() .. "a/b" }
    assert.equal("unavailable", select(3, sediment.open(support.path(), { options = options })))
  end)

  it("compacts a topic that was tiered a moment ago", function()
    local f = fixture.new():fill(1):maintain():fill(2)
    assert(f.topic:alter {
      remote_storage_enable = false, remote_log_delete_on_disable = true,
      cleanup_policy = "compact",
    })
    f.topic:compact { force = true }
    assert.equal("20-29", offsets(f:maintain():maintain().topic))
  end)

  it("keeps remote records readable when copying is disabled", function()
    local f = fixture.new():fill(1):maintain()
    assert(f.topic:alter { remote_log_copy_disable = true, local_retention_bytes = -2 })
    assert.equal("remote local local", f:fill(1):maintain():tiers())
    assert.equal("0-19", offsets(f.topic))
  end)

  it("deletes remote records on disabling only if that is confirmed", function()
    local f = fixture.new():fill(2):maintain():fill(1)
    assert.matches("remote.log.delete.on.disable",
      raised(f.topic.alter, f.topic, { remote_storage_enable = false }))
    assert(f.topic:alter { remote_storage_enable = false, remote_log_delete_on_disable = true })
    assert.same({ "sediment.tier" }, f:maintain():keys())
    assert.equal("20-29", offsets(f.topic))
    assert(f.topic:alter { remote_storage_enable = true })
    assert.equal("remote local", f:maintain():tiers())
    assert.equal("20-29", offsets(f.topic))
  end)

  it("rejects configs that cannot work", function()
    local f = fixture.new()
    for expected, config in pairs {
      compacted = { cleanup_policy = "compact" },
      ["must be delete"] = { cleanup_policy = "compact,delete" },
      exceed = { retention_ms = 1000, local_retention_ms = 2000 },
      ["stay local"] = { remote_log_copy_disable = true },
    } do
      assert.matches(expected, raised(f.topic.alter, f.topic, config))
    end
    assert.matches("remote.storage.url", raised(support.topic, f.config))
  end)

  it("rejects invalid URLs without repeating them", function()
    local path = support.path()
    for _, url in ipairs { "ftp://secret", "file://secret", "s3://a:secret@b", "s3://", "/secret",
      "file:///" .. path .. "/secret", "file://" .. path:gsub("/store$", "/./store/secret"),
      "file://" .. path .. "/secret", "file:///a\nsecret", "file:///" .. ("secret"):rep(1e5) } do
      local message = raised(sediment.open, path, { options = { ["remote.storage.url"] = url } })
      assert.matches("remote.storage.url", message)
      assert.is_nil(message:find "secret")
    end
  end)

  it("uploads in the background while two processes append", function()
    local f = fixture.new({ segment_bytes = 20000, partitions = 2 }, { background = true })
    local other = support.start(f.path, [[
      local store = require("sediment").open(arg[1])
      local topic = store:topic "t"
      for i = 0, 999 do assert(topic:append("k", i .. (" "):rep(100), { partition = 1 })) end
      assert(store:close())]])
    for i = 0, 999 do assert(f.topic:append("k", i .. (" "):rep(100), { partition = 0 })) end
    assert.equal("status 0\n", other:read "*a")
    for p = 0, 1 do
      fixture.eventually(function()
        assert.equal("0-999", offsets(f.topic, { partition = p }))
        return f.topic:stats().partitions[p].segments == 1
      end)
    end
  end)

  it("leaves a store without a tier as it was", function()
    local path, store, topic = support.begin {}
    topic:append("k", "v")
    topic:roll()
    store:maintain()
    assert.equal("", fixture.sh("find " .. path .. " -name '*tier*' -o -name '*manifest'"))
    assert.matches("^sediment%-topics 1\n", disk.read(path .. "/sediment.topics"))
    assert.same({}, { store:tier(), topic:stats().partitions[0].remote })
  end)
end)
