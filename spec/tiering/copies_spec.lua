local disk = require "disk"
local fixture = require "tiering.fixture"
local sediment = require "sediment"
local support = require "support"

local offsets = fixture.offsets

local COPIES = {
  backup = function(f, path) assert(f.store:backup(path)) end,
  ["cp -a"] = function(f, path)
    f.store:close()
    fixture.sh("cp -a " .. f.path .. " " .. path)
    f:reopen()
  end,
  restore = function(f, path) assert(sediment.restore(f.url, path)) end,
}

describe("a second store on one tier", function()
  local f, path
  before_each(function() f, path = fixture.new():fill(2):maintain(), support.path() end)
  after_each(fixture.cleanup)

  for name, copy in pairs(COPIES) do
    it("made by " .. name .. " reads the objects and changes none", function()
      copy(f, path)
      local before, store = f:fill(1):maintain():fingerprint(), support.open(path)
      local topic = store:topic "t"
      assert.equal("0-19", offsets(topic))
      f:fill(2, 1, topic)
      assert.equal("fenced", store:maintain().code)
      assert.equal("fenced", select(3, store:claim_tier()))
      assert(topic:delete_records(20) and store:maintain())
      assert(store:delete_topic "t" and store:maintain())
      assert.equal(before, f:fingerprint())
      assert.equal("0-39", offsets(f:fill(1):maintain().topic))
    end)

    it("made by " .. name .. " can claim the tier, which fences the original", function()
      copy(f, path)
      local store = support.open(path)
      assert(store:claim_tier())
      assert.equal("fenced", f:fill(1).store:maintain().code)
      assert.equal("0-29", offsets(f.topic))
      store:topic("t"):delete_records(10)
      assert.same({ 0, 1, "owner" }, { store:maintain().failed, #f:keys "log$", store:tier().role })
    end)
  end

  for name, change in pairs {
    ["created a topic"] = function() f:fill(1, 0, f.store:topic("u", f.config)) end,
    ["added partitions"] = function() assert(f.topic:alter { partitions = 2 }) end,
    ["deleted the topic"] = function() assert(f.store:delete_topic "t") end,
  } do
    it("needs force to claim the tier after the original " .. name, function()
      COPIES.backup(f, path)
      change()
      f:maintain().path = path
      f:reopen()
      assert.equal("fenced", select(3, f.store:claim_tier()))
      assert(f.store:claim_tier { force = true })
      f:fill(1, 0, f.store:topic("u", f.config)):maintain()
      assert.equal(2, #assert(sediment.restore(f.url, path .. "2")))
      assert(f.store:delete_topic "t" and f.store:delete_topic "u")
      assert.same({}, f:maintain():topic_keys())
    end)
  end

  it("claims a tier that has lost its marker, but not an empty location", function()
    f:write "sediment.tier"
    assert(f.store:claim_tier { force = true })
    for _, key in ipairs(f:keys()) do f:write(key) end
    assert.equal("unavailable", select(3, f.store:claim_tier { force = true }))
    assert.same({}, f:keys())
    assert(f.topic:delete_records(20) and f.store:claim_tier { force = true })
    assert.equal("20-29", offsets(f:fill(1):maintain().topic))
  end)

  it("cannot take the URL of another store", function()
    local before = f:fingerprint()
    local store, _, code =
      sediment.open(path, { background = false, options = { ["remote.storage.url"] = f.url } })
    if store then -- S3 is not contacted before the first upload.
      f:fill(1, 0, store:topic("t", f.config))
      code = store:maintain().code
      store:close()
    end
    assert.same({ "exists", before }, { code, f:fingerprint() })
  end)

  it("is fenced if it is an older state in the same directory", function()
    COPIES["cp -a"](f, path)
    local before = f:fill(1):maintain():fingerprint()
    f.store:close()
    fixture.sh(("rm -r %s/* && cp -a %s/. %s"):format(f.path, path, f.path))
    f:reopen()
    assert.same({ "fenced", before }, { f:fill(1, 1).store:maintain().code, f:fingerprint() })
  end)

  it("restores configs and deletions, reuses no offset, and uploads again", function()
    f.topic:delete_records(5)
    local config = f:maintain():fill(1).topic:config()
    local report = assert(sediment.restore(f.url, path))[1]
    assert.same({ "t", 5, 20 }, { report.topic, report.start_offset, report.end_offset })
    assert.is_true(report.next_offset >= 30)
    f.path = path
    f:reopen()
    assert.same(config, f.topic:config())
    local expected = "5-19 " .. report.next_offset .. "-" .. report.next_offset + 9
    assert.equal(expected, offsets(f:fill(1):maintain().topic))
    assert.is_true(f.store:verify().ok)
    assert(sediment.restore(f.url, path .. "2"))
    assert.equal(expected, offsets(support.open(path .. "2"):topic "t"))
  end)

  it("reports what stands in the way of a restore", function()
    assert.equal("exists", select(3, sediment.restore(f.url, f.path)))
    assert.equal("not_found", select(3, sediment.restore(f.url .. "x", path)))
    assert.is_false(disk.exists(path))
    f:write(f:keys("log$")[1])
    assert.equal(1, sediment.restore(f.url, path .. "2")[1].missing_segments)
    f:write(f:keys("manifest$")[1], "x")
    assert.equal("corrupt", select(3, sediment.restore(f.url, path)))
    assert.is_nil((sediment.open(path, { create = false })))
  end)
end)
