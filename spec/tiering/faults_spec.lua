local disk = require "disk"
local fixture = require "tiering.fixture"
local support = require "support"

local offsets, raised = fixture.offsets, support.raised

local DAMAGE = {
  missing = function() return nil end,
  empty = function() return "" end,
  truncated = function(bytes) return bytes:sub(1, -4) end,
  corrupt = function(bytes) return bytes:sub(1, -4) .. "???" end,
}

describe("a faulty tier", function()
  after_each(fixture.cleanup)

  it("loses and skips nothing during an outage, and catches up afterwards", function()
    local f = fixture.new():fill(2):maintain()
    local consumer
    f:during_outage(function()
      f:fill(1):reopen()
      assert.equal("unavailable", f.store:maintain().code)
      assert.equal("remote remote local local", f:tiers())
      assert.equal("20-29", offsets(f.topic, { from = 20 }))
      assert.equal("unavailable", raised(offsets, f.topic, { on_corrupt = "skip" }).code)
      consumer = f.store:consumer { topics = { "t" } }
      assert.equal("unavailable", select(3, consumer:poll()))
      assert.equal("unavailable", select(3, f.store:table("t", { shared = true })))
      local stats = f:stats()
      assert.same({ 1, 3, "unavailable" }, { stats.copy_errors, stats.fetch_errors, stats.failed })
    end)
    assert.equal("remote remote remote local", f:maintain():tiers())
    assert.equal(30, #assert(consumer:poll()))
    assert.is_nil(f:stats().failed)
  end)

  it("finishes deletions after an outage", function()
    local f = fixture.new():fill(2):maintain()
    f:during_outage(function()
      assert.equal(10, f.topic:delete_records(10))
      assert.same({ "unavailable", 1 }, { f.store:maintain().code, f:stats().delete_errors })
      assert(f.store:delete_topic "t")
      f:reopen()
      assert.equal(1, f.store:tier().pending_deletions)
    end)
    assert.same({ "sediment.tier" }, f:maintain():keys())
  end)

  for name, damage in pairs(DAMAGE) do
    it("reports a segment that is " .. name .. ", until it is repaired", function()
      local f = fixture.new():fill(3):maintain()
      local key = f:keys("log$")[2]
      local bytes, skipped = f:read(key), nil
      f:write(key, damage(bytes))
      assert.same({ "corrupt", 1 }, { raised(offsets, f.topic).code, f:stats().fetch_errors })
      assert.is_false(f.store:verify().ok)
      local first = name == "corrupt" and 18 or 10 -- Only the last batch is corrupt.
      assert.equal("0-" .. first - 1 .. " 20-29",
        offsets(f.topic, { on_corrupt = function(from, to) skipped = { from, to } end }))
      assert.same({ first, 20 }, skipped)
      f:write(key, bytes)
      assert.equal("0-29", offsets(f.topic))
    end)

    it("reads with indexes that are " .. name, function()
      local f = fixture.new():fill(1, 70000):maintain()
      for _, key in ipairs(f:keys "index$") do f:write(key, damage(f:read(key))) end
      assert.equal("9-9", offsets(f.topic, { from = 9 }))
      assert.equal(9, f.topic:offset_for_time(support.now))
    end)

    it("uploads again what is " .. name .. " before it deletes the local copy", function()
      local f = fixture.new { local_retention_bytes = -2 }:fill(1):maintain()
      for _, key in ipairs { f:keys("log$")[1], f:keys("manifest$")[1] } do
        f:write(key, damage(f:read(key)))
      end
      assert(f.topic:alter { local_retention_bytes = 0 })
      assert.equal("remote local", f:maintain():maintain():tiers())
      assert.equal("0-9", offsets(f.topic))
      assert.equal(disk.read(f.path .. "/t-0/sediment.manifest"), f:read(f:keys("manifest$")[1]))
    end)

    it("deletes no object when the local manifest is " .. name, function()
      local f = fixture.new():fill(2):maintain()
      local path, before = f.path .. "/t-0/sediment.manifest", f:fingerprint()
      f.store:close()
      local bytes = damage(disk.read(path))
      if bytes then disk.write(path, bytes) else os.remove(path) end
      f:reopen()
      assert.equal("corrupt", f.store:maintain().code)
      assert.equal(before, f:fingerprint())
      disk.write(path, f:read(f:keys("manifest$")[1]))
      f:reopen()
      assert.equal("0-19", offsets(f:maintain().topic))
    end)
  end

  it("replaces an old manifest that a delayed request has brought back", function()
    local f = fixture.new():fill(2):maintain()
    local key = f:keys("manifest$")[1]
    local old = f:read(key)
    assert(f:fill(1):maintain().topic:delete_records(10))
    f:maintain():write(key, old)
    assert.equal("10-39", offsets(f:fill(1):maintain().topic))
    assert.equal(disk.read(f.path .. "/t-0/sediment.manifest"), f:read(key))
  end)

  it("removes orphaned objects and leaves foreign ones", function()
    local f = fixture.new():fill(1):maintain()
    local directory = f:keys("log$")[1]:match ".*/"
    f:write(directory .. "notes.txt", "x")
    local before = f:keys()
    f:write(directory .. disk.log(5), "x")
    f:write(directory .. disk.log(0) .. ".tmp", "x")
    assert.same(before, f:maintain():keys())
  end)

  if not fixture.on_s3 then
    return it("records the uploads that precede a failure", function()
      local f = fixture.new():fill(1):maintain():fill(3)
      local obstacle = f.root .. "/" .. f:keys("log$")[1]:match ".*/" .. disk.log(30)
      fixture.sh("mkdir " .. obstacle)
      assert.equal(1, f.store:maintain().failed)
      assert.equal("remote remote remote local local", f:tiers())
      assert(os.remove(obstacle))
      assert.equal("0-39", offsets(f:maintain().topic))
    end)
  end

  it("finds an orphan on the second page of a listing", function()
    local f = fixture.new():fill(1):maintain()
    local directory = f:keys("log$")[1]:match ".*/"
    fixture.curl("-X PUT -d x", f.root .. "/" .. directory .. "0.[1-1001]")
    f:write(directory .. disk.log(5), "x")
    f:maintain()
    local prefix = (f.root .. "/" .. directory):gsub("/", "%%2F") .. disk.log(5)
    assert.matches("<KeyCount>0<", fixture.curl("", "?list-type=2&prefix=" .. prefix))
  end)

  it("reports wrong credentials without printing or saving them", function()
    local f = fixture.new(nil, { options = {
      ["remote.storage.s3.access.key.id"] = "hidden-id",
      ["remote.storage.s3.secret.access.key"] = "hidden-key",
      ["remote.storage.s3.session.token"] = "hidden-token",
    } }):fill(1)
    local report = f.store:maintain()
    assert.same({ "unauthorized", 1 }, { report.code, f:stats().copy_errors })
    assert.is_nil((report.reason .. f.store:metrics()):find "hidden")
    support.open(f.path, { options = {
      ["remote.storage.s3.access.key.id"] = os.getenv "AWS_ACCESS_KEY_ID",
      ["remote.storage.s3.secret.access.key"] = os.getenv "AWS_SECRET_ACCESS_KEY",
    } })
    assert.equal("remote local", f:maintain():tiers())
    assert.equal(1, disk.run('grep -rq -e hidden -e "$AWS_SECRET_ACCESS_KEY" ' .. f.path))
  end)

  it("does not report the failure of an earlier fetch to a later read", function()
    local f = fixture.new():fill(1):maintain()
    local function use_secret(secret)
      support.open(f.path, { options = {
        ["remote.storage.s3.access.key.id"] = os.getenv "AWS_ACCESS_KEY_ID",
        ["remote.storage.s3.secret.access.key"] = secret,
      } })
    end
    use_secret "wrong"
    assert.equal("unauthorized", select(3, f.store:table("t", { shared = true })))
    use_secret(os.getenv "AWS_SECRET_ACCESS_KEY")
    assert.equal("0-9", offsets(f.topic))
  end)

  it("times out on a stalled server", function()
    local f = fixture.new():fill(1):maintain():fill(1)
    f:reopen { options = { ["remote.storage.timeout.ms"] = 200 } }
    fixture.server "pause"
    assert.equal("timeout", f.store:maintain().code)
    assert.equal("timeout", raised(offsets, f.topic).code)
  end)

  it("closes without an answer from the tier when maintenance is overdue", function()
    local options = { background = true, options = { ["remote.storage.timeout.ms"] = "1d" } }
    local f = fixture.new(nil, options):maintain()
    fixture.server "pause"
    f:fill(1)
    support.now = support.now + 86400000
    f:reopen(options)
    assert(f.store:close())
    fixture.server "start"
    f:reopen()
    assert.equal("remote local", f:maintain():tiers())
  end)

  it("appends and closes while an upload hangs, and retries after the server is killed", function()
    local options = { background = true, options = { ["remote.storage.timeout.ms"] = "1d" } }
    local f = fixture.new(nil, options):maintain()
    fixture.server "pause"
    f:fill(2):reopen(options)
    assert(f:fill(1).topic:flush())
    f:during_outage(function()
      fixture.eventually(function() return f:stats().copy_errors > 0 end)
    end)
    fixture.eventually(function() return f:tiers() == "remote remote remote local" end)
    assert.equal("0-29", offsets(f.topic))
  end)
end)
