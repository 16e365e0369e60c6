-- A copy of a store shows a truncated segment as its original does.
local disk = require "disk"
local support = require "support"

local SEGMENT = "/t-0/" .. disk.log(0)

local function drop_last_batch(file)
  local bytes, last, at = disk.read(file), 0, 0
  while at < #bytes do
    local a, b, c, d = bytes:byte(at + 9, at + 12)
    last, at = at, at + 12 + ((a * 256 + b) * 256 + c) * 256 + d
  end
  disk.write(file .. ".part", bytes:sub(1, last))
  assert(os.rename(file .. ".part", file))
end

-- Returns the keys, or the code of the failure.
local function read(log)
  local keys = ""
  local ok, failure = pcall(function()
    for _, key in log:records() do keys = keys .. tostring(key) end
  end)
  return ok and keys or failure.code
end

local function expect(path, outcome, name)
  for _, readonly in ipairs { true, false, false, true } do
    local store = support.open(path, { readonly = readonly })
    assert.equal(outcome, read(assert(store:topic(name or "t"))))
    if outcome == "corrupt" then assert.is_table(assert(store:verify()).problems[1]) end
    assert(store:close())
  end
end

describe("a copied store", function()
  local copy, backup

  local function import(directory)
    local topic, store = support.topic { retention_ms = -1 }
    local _, _, code = store:import("t", directory .. "/t-0")
    return code or read(topic)
  end

  before_each(function()
    local path, store, topic = support.begin { cleanup_policy = "compact" }
    for _, keys in ipairs { "aab", "cd" } do
      local records = {}
      for key in keys:gmatch "." do records[#records + 1] = { key = key, value = "v" } end
      assert(topic:append_batch(records))
    end
    assert(topic:roll() and topic:compact { force = true } and topic:append("e", "v"))
    copy, backup = support.foreign() .. "copy", support.foreign() .. "backup"
    assert(store:backup(backup) and store:close())
    disk.copy(path, copy)
    support.damaged()
  end)
  after_each(support.cleanup)

  it("opens and is imported if it is intact", function()
    assert.equal("abcde", import(copy))
    expect(copy, "abcde")
  end)

  it("is corrupt if a compacted segment has lost a batch, as is a backup", function()
    for _, path in ipairs { copy, backup } do
      drop_last_batch(path .. SEGMENT)
      assert.equal("corrupt", import(path))
      expect(path, "corrupt")
    end
  end)

  it("is corrupt if such a segment is empty", function()
    disk.write(copy .. SEGMENT, "")
    expect(copy, "corrupt")
  end)

  it("accepts a shorter segment that a broker has had", function()
    drop_last_batch(copy .. SEGMENT)
    disk.write(copy .. ("/t-0/%020d.snapshot"):format(6), "")
    assert.equal("abe", import(copy))
    expect(copy, "abe")
  end)

  it("accepts a shorter segment of an interrupted compaction", function()
    drop_last_batch(copy .. SEGMENT)
    disk.write(copy .. "/t-0/sediment.swap", "sediment-swap 1\n0 174978\n"
      .. "checksum 8f9afb3f96822c27\n")
    expect(copy, "abe")
  end)

  for which, base in pairs { earlier = 0, later = 6 } do
    it("ignores the " .. which .. " segment's digest, which a power failure can expose", function()
      local store = support.open(copy)
      local topic, digest = store:topic "t", copy .. "/t-0/%020d.digest"
      assert(topic:roll() and topic:append("f", "longer") and topic:roll() and store:close())
      disk.write(digest:format(5), disk.read(digest:format(base)))
      expect(copy, "abcdef")
    end)
  end

  for version = 1, 4 do
    it("of format " .. version .. " is corrupt if a segment has lost a batch", function()
      local directory = support.foreign()
      local extract = "tar -xzf spec/compat/data/format-%d-closed.tar.gz -C '%s'"
      assert.equal(0, disk.run(extract:format(version, directory)))
      drop_last_batch(directory .. "store/prices-0/" .. disk.log(0))
      expect(directory .. "store", "corrupt", "prices")
    end)
  end
end)
