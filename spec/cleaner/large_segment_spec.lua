-- topic:compact on a segment that is large enough to be synced while it is written.
local disk = require "disk"
local support = require "support"

local RECORDS, VALUE = 18000, ("v"):rep(1000)

local function filled(key_of, dedupe_bytes)
  local options = { ["log.cleaner.dedupe.buffer.size"] = dedupe_bytes }
  local path = support.path()
  local topic = assert(support.open(path, { options = options }):topic("t", {}))
  local latest = {}
  for offset = 0, RECORDS - 1 do
    local key = key_of(offset)
    assert(topic:append(key, VALUE))
    if key then latest[key] = offset end
  end
  assert(topic:roll() and topic:alter { cleanup_policy = "compact" })
  return topic, latest, path .. "/t-0/" .. disk.log(0)
end

local function assert_compacts_to(topic, latest)
  local report, found = assert(topic:compact { force = true }), {}
  for offset, key in topic:records() do
    assert(not found[key], key)
    found[key] = offset
  end
  assert.same(latest, found)
  return report
end

local function cycling(keys) return function(offset) return "k" .. offset * 7919 % keys end end

describe("compacting a large segment", function()
  after_each(support.cleanup)

  it("keeps the latest record of each key", function()
    local report = assert_compacts_to(filled(cycling(12000)))
    assert.same({ RECORDS, 12000 }, { report.records_read, report.records_written })
  end)

  it("counts a record without a key", function()
    local topic, latest = filled(function(offset) return offset ~= 15000 and "k" or nil end)
    assert.equal(1, assert_compacts_to(topic, latest).keyless_dropped)
  end)

  it("needs one pass if the keys fit the buffer", function()
    local topic, latest = filled(function(offset) return "k" .. math.floor(offset / 2) end, 400000)
    assert(topic:compact { force = true }.records_read == RECORDS)
    assert_compacts_to(topic, latest)
  end)

  it("takes several passes if the keys exceed the buffer", function()
    assert.is_true(assert_compacts_to(filled(cycling(17000), 400000)).records_read > RECORDS)
  end)

  for _, share in ipairs { 0.25, 0.5, 0.75 } do
    it("leaves it unchanged if it is corrupt at " .. share .. " of its size", function()
      local topic, _, file = filled(cycling(100))
      support.damaged()
      local bytes = disk.read(file)
      local at = math.floor(#bytes * share)
      bytes = bytes:sub(1, at) .. "?" .. bytes:sub(at + 2)
      disk.write(file, bytes)
      assert.equal(1, assert(topic:compact { force = true }).corrupt)
      assert.is_true(disk.read(file) == bytes)
    end)
  end
end)
