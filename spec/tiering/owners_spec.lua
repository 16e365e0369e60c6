-- Stores that compete for one tier. spec/sim/owners.c pauses them at each request.
local disk = require "disk"
local fixture = require "tiering.fixture"
local sediment = require "sediment"
local support = require "support"

local offsets = fixture.offsets

describe("the owner of a tier", function()
  local f, path
  before_each(function() f, path = fixture.new():fill(2):maintain(), support.path() end)
  after_each(fixture.cleanup)

  local function restore()
    local to = support.path()
    local report = assert(sediment.restore(f.url, to))[1]
    return support.open(to), report
  end

  local function restored_offsets() return offsets(restore():topic "t") end

  local function backup()
    assert(f.store:backup(path))
    return support.open(path)
  end

  it("is not harmed by any request of the previous owner that arrives late", function()
    local store, late = backup(), {}
    f:fill(1, 5):maintain()
    for _, key in ipairs(f:keys()) do late[key] = f:read(key) end
    assert.same({ true, { discarded_records = 10, missing_segments = 0 } },
      { store:claim_tier { force = true } })
    f:fill(1, 0, store:topic "t")
    assert.equal(0, store:maintain().failed)
    for key, bytes in pairs(late) do f:write(key, bytes) end
    assert.equal("fenced", f.store:maintain().code)
    for _, reader in ipairs { store, (restore()) } do
      assert.equal("20", (select(3, reader:topic("t"):records { from = 20 }())))
      assert.is_true(reader:verify().ok)
    end
    assert.equal(0, store:maintain().failed)
    assert.equal(3, #f:keys "log$")
  end)

  it("keeps the segments that the previous owner was about to delete", function()
    local store, key = backup(), f:keys("log$")[1]
    local bytes, topic = f:read(key), store:topic "t"
    assert.equal("0-19", offsets(topic))
    assert(f.topic:delete_records(10))
    f:maintain():write(key, bytes) -- The last deletion is still in flight.
    assert.same({ true }, { store:claim_tier { force = true } })
    f:write(key)
    assert.is_true(store:verify().ok)
    assert.same({ "0-19", "0-19" }, { offsets(topic), restored_offsets() })
  end)

  it("says how many records the previous owner has deleted", function()
    local store = backup()
    assert(f.topic:delete_records(10))
    f:maintain()
    assert.equal(10, select(2, store:claim_tier { force = true }).discarded_records)
    assert.equal("10-19", offsets(store:topic "t"))
  end)

  it("is not disturbed by a rehearsal, and a restore follows it once it goes on", function()
    local drill, report = restore()
    local uploaded = ("0-19 %.0f-%.0f"):format(report.next_offset, report.next_offset + 9)
    f:fill(1, 0, drill:topic "t")
    assert.equal(0, drill:maintain().failed)
    f:reopen()
    f:maintain()
    assert.equal(uploaded, restored_offsets())
    f:fill(1):maintain()
    assert.same({ "0-29", true }, { restored_offsets(), select(2, restore()).diverged })
    assert.same({ 0, uploaded }, { drill:maintain().failed, offsets(drill:topic "t") })
    assert.same({ true }, { f.store:claim_tier() })
    assert.same({ "fenced", uploaded }, { drill:maintain().code, offsets(drill:topic "t") })
    assert.equal(10, select(2, f.store:claim_tier { force = true }).discarded_records)
    assert.same({ 3, "0-29" }, { #f:maintain():keys "log$", restored_offsets() })
  end)

  it("deletes the objects of all stores that it descends from", function()
    local store
    for _ = 1, 2 do
      store = restore()
      f:fill(1, 0, store:topic "t")
      assert.equal(0, store:maintain().failed)
    end
    assert.same({ true }, { store:claim_tier() })
    assert.same({ 0, 4 }, { store:maintain().failed, #f:keys "log$" })
    assert(store:delete_topic "t")
    assert.same({ 0, {} }, { store:maintain().failed, f:topic_keys() })
  end)

  it("finds an object with intact batches that is not the one it has uploaded", function()
    local key, other = f:keys("log$")[1], support.open(path)
    local topic = other:topic("t", {})
    support.now = support.now - 20000
    for i = 1, 10 do
      support.now = support.now + 1000
      assert(topic:append("K" .. i, topic:latest()))
    end
    assert(topic:roll() and other:close())
    local bytes = disk.read(path .. "/t-0/" .. disk.log(0))
    assert.equal(#f:read(key), #bytes)
    f:write(key, bytes)
    assert.matches("differs from what was uploaded", f.store:verify().problems[1].message)
  end)

  if fixture.on_s3 then return end

  for name, change in pairs {
    ["the move itself"] = function() end,
    ["an upload"] = function() f:fill(1) end,
    ["a deleted topic"] = function() assert(f.store:delete_topic "t") end,
    ["a claim"] = function() assert(f.store:claim_tier()) end,
  } do
    it("does not return to a location that lacks " .. name, function()
      fixture.sh(("cp -a %s %s2"):format(f.root, f.root))
      f:reopen { options = { remote_storage_url = f.url .. "2" } }
      change()
      f:maintain().store:close()
      local before = f:fingerprint()
      local _, message = sediment.open(f.path, { options = { remote_storage_url = f.url } })
      assert.matches("outdated copy", message)
      f:reopen()
      assert.same({ f.url .. "2", before }, { f:maintain().store:tier().url, f:fingerprint() })
    end)
  end

  it("keeps access to a directory tier after a rehearsal by root", function()
    if fixture.on_s3 or disk.run(("chown -R 61001 %s 2> /dev/null"):format(f.root)) ~= 0 then
      return pending "needs a directory tier, and root"
    end
    local store = restore()
    f:fill(1, 0, store:topic "t")
    assert.equal(0, store:maintain().failed)
    assert.matches("/writers/", fixture.sh("find " .. f.root))
    assert.equal("", fixture.sh(("find %s ! -uid 61001"):format(f.root)))
  end)

  it("keeps its role, and a copy its own, in a process that cannot call statx", function()
    local program = support.foreign() .. "without_statx"
    fixture.sh("cc -o " .. program .. " spec/tiering/without_statx.c")
    local function confined(command, store)
      return fixture.sh(("%s bin/sediment %s --store %s || true"):format(program, command, store))
    end
    assert(f.topic:alter { local_retention_bytes = -2 })
    assert(f:fill(1):maintain().store:close())
    fixture.sh(("cp -a %s %s"):format(f.path, path))
    local function assert_roles()
      assert.matches("%(owner%)", confined("tier", f.path))
      assert.matches("%(copy%)", confined("tier", path))
    end
    assert_roles()
    -- Release 0.2.0 does not write this file.
    for _, store in ipairs { f.path, path } do assert(os.remove(store .. "/sediment.tier.home")) end
    assert_roles()
    for _, store in ipairs { f.path, path } do confined("maintain 2> /dev/null", store) end
    f:reopen()
    assert(f.store:delete_topic "t" and f.store:close())
    assert_roles()
    -- Without an uploaded segment either, the process cannot tell, but changes nothing.
    assert(os.remove(f.path .. "/sediment.tier.home"))
    confined("maintain 2> /dev/null", f.path)
    f:reopen()
    assert.same({ "owner", {} }, { f.store:tier().role, f:maintain():topic_keys() })
    assert_roles()
  end)

  for name, delete in pairs {
    records = function() return f.topic:delete_records(20) end,
    ["by a new retention"] = function() return f.topic:alter { retention_ms = 1 } end,
    ["the topic"] = function() return f.store:delete_topic "t" end,
  } do
    it("frees a full tier when it deletes " .. name, function()
      local mount = support.foreign():gsub("/$", "")
      if disk.run("mount -t tmpfs -o size=1m tmpfs " .. mount .. " 2> /dev/null") ~= 0 then
        return pending "needs the right to mount"
      end
      finally(function() disk.run("umount -l " .. mount) end)
      fixture.sh(("cp -a %s %s/tier"):format(f.root, mount))
      f.root = mount .. "/tier"
      f:reopen { options = { remote_storage_url = "file://" .. f.root } }
      f:maintain()
      disk.run("cat /dev/zero > " .. mount .. "/filler 2> /dev/null")
      support.now = support.now + 1000
      assert(delete())
      assert.same({}, f:maintain():keys "log$")
    end)
  end

  it("does not take the tier back by passing another URL of it", function()
    assert(f.store:delete_topic "t")
    f:maintain()
    assert(backup():claim_tier())
    fixture.sh(("ln -s %s %s2"):format(f.root, f.root))
    f:reopen { options = { remote_storage_url = f.url .. "2" } }
    f:fill(1, 0, f.store:topic("t", f.config))
    assert.same({ "fenced", 0 }, { f.store:maintain().code, support.open(path):maintain().failed })
  end)
end)
