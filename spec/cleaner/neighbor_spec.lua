-- What maintenance and short reads cost the rest of the machine: I/O and page cache.
local disk = require "disk"
local support = require "support"

local VALUE, PER_SEGMENT = ("v"):rep(1000), 1100

local function output(command)
  local pipe = assert(io.popen(command .. " 2> /dev/null"))
  local text = pipe:read "*a"
  pipe:close()
  return text
end

local function io_bytes(field, f)
  local function now() return tonumber(disk.read "/proc/self/io":match(field .. ": (%d+)")) end
  local before = now()
  f()
  return now() - before
end

-- Three segments of just over 1 MiB, with distinct keys.
local function fill(topic)
  for i = 0, 3 * PER_SEGMENT - 1 do
    assert(topic:append("k" .. i, VALUE))
    if (i + 1) % PER_SEGMENT == 0 then assert(topic:roll()) end
  end
end

describe("a compacted topic", function()
  local topic, store

  if not disk.exists "/proc/self/io" then return pending "needs /proc/self/io" end
  before_each(function()
    topic, store = support.topic { cleanup_policy = "compact" }
    fill(topic)
  end)
  after_each(support.cleanup)

  local function compact() return assert(topic:compact { force = true }) end

  for _, script in ipairs { false, "return { key = function() end }" } do
    it("rewrites only the segments that change" .. (script and ", with a policy" or ""), function()
      if script then assert(store:policy("p", script) and topic:alter { policy_script = "p" }) end
      assert(topic:append("k2000", "new") and topic:roll())
      local report
      assert.is_true(io_bytes("wchar", function() report = compact() end) < 1200000)
      assert.same({ 3301, 3300 }, { report.records_read, report.records_written })
      assert.equal("0 1100 2200 3300 3301", support.bases(topic))
      local count = 0
      for offset in topic:records() do count = count + (offset == 2000 and math.huge or 1) end
      assert.equal(3300, count)
    end)
  end

  it("reads only batch headers when no compaction is due", function()
    compact()
    assert.is_true(io_bytes("rchar", function() assert(store:maintain()) end) < 100000)
  end)

  it("merges small segments, and purges a tombstone without writing the others", function()
    assert(topic:append "a" and topic:roll() and topic:append("b", "v") and topic:roll())
    assert.is_true(io_bytes("wchar", function() support.purge(topic) end) < 10000)
    assert.equal("0 1100 2200 3300 3302", support.bases(topic))
    assert.equal("b=v", support.words(topic:records { from = 3300 }))
  end)

  it("is not read again while it is idle", function()
    compact()
    assert(store:maintain())
    assert.is_true(io_bytes("rchar", function() assert(store:maintain()) end) < 10000)
  end)

  it("reads little more than one batch for one offset", function()
    local function cost(from)
      return io_bytes("rchar", function() assert.equal(from, (topic:records { from = from }())) end)
    end
    assert.is_true(cost(1500) < 75000)
    for _ = 1, 400 do assert(topic:append_batch { { key = "k", value = VALUE } }) end
    assert.is_true(cost(3400) < 16000)
    assert.is_true(cost(topic:append("k", "v")) < 1000)
  end)
end)

describe("the page cache", function()
  -- The usual temporary directory may be in memory, where nothing can be evicted.
  local root

  before_each(function() root = output "mktemp -d build/cache.XXXXXX":gsub("\n", "") end)
  after_each(function()
    support.cleanup()
    disk.run("rm -rf " .. root)
  end)

  -- One letter for each nonempty segment: hot or cold.
  local function states(directory)
    local lines = output(("fincore -bn -o RES,SIZE %s/%s/t-0/*.log"):format(root, directory))
    return (lines:gsub("%s*(%d+)%s+(%d+)\n", function(cached, size)
      return size == "0" and "" or cached / size > 0.5 and "h" or "c"
    end))
  end

  it("is left as it was by verification, backup and compaction", function()
    local store = support.open(root .. "/s")
    local topic = assert(store:topic("t", { cleanup_policy = "compact", segment_bytes = "2MiB" }))
    fill(topic)
    for i = 1000, 2999, 2 do assert(topic:append("k" .. i, VALUE)) end
    assert(topic:flush())
    for _, base in ipairs { 0, 2200, 3300 } do
      output(("dd if=%s/s/t-0/%s iflag=nocache count=0"):format(root, disk.log(base)))
    end
    if states "s" ~= "chcc" then return pending "needs fincore and a disk" end
    assert(store:verify())
    assert.equal("chcc", states "s")
    assert(store:backup(root .. "/b"))
    assert.equal("chcc chcc", states "s" .. " " .. states "b")
    assert(topic:roll() and topic:compact { force = true })
    assert.equal("chcc", states "s")
  end)
end)
