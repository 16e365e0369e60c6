-- Stores of every released format version open with all of their contents.
local disk = require "disk"
local dump = require "compat.dump"
local support = require "support"

local DATA = "spec/compat/data/"
local BOOT_ID_OFFSET = 16

local BOOT_IDS = {
  ["the same boot"] = disk.read("/proc/sys/kernel/random/boot_id"):gsub("%X", "")
    :gsub("..", function(hex) return string.char(tonumber(hex, 16)) end),
  ["another boot"] = ("\1"):rep(16),
}

local function set_boot_id(directory, id)
  local page = io.open(directory .. "/sediment.control", "r+b")
  if not page then return end
  assert(page:seek("set", BOOT_ID_OFFSET))
  assert(page:write(id))
  assert(page:close())
end

local function unpack_fixture(archive, boot_id)
  local directory = support.foreign()
  assert.equal(0, disk.run(("tar -xzf '%s' -C '%s'"):format(DATA .. archive, directory)))
  local path, contents = directory .. "store", {}
  set_boot_id(path, boot_id)
  for _, name in ipairs(disk.list(path)) do set_boot_id(path .. "/" .. name, boot_id) end
  for line in io.lines(directory .. "contents") do contents[#contents + 1] = line end
  return path, contents
end

local function describe_fixture(archive, boot)
  local killed = archive:find "killed" ~= nil
  local path, contents
  before_each(function() path, contents = unpack_fixture(archive, BOOT_IDS[boot]) end)
  after_each(function() support.cleanup() end)

  it("has its last records in " .. (killed and "the append buffer only" or "segments"), function()
    assert.equal(3, select(2, table.concat(contents):gsub(" buffered ", "")))
    assert.equal(killed and 1 or 0, disk.run(("grep -q buffered '%s'/*/*.log"):format(path)))
  end)

  it("opens writable, and again after a close", function()
    for _ = 1, 2 do
      local store = support.open(path)
      assert.same(contents, dump(store))
      assert.same({}, assert(store:verify()).problems)
      assert(store:close())
    end
  end)

  it("opens read-only without changing a file", function()
    local before = disk.fingerprint(path)
    local store = support.open(path, { readonly = true })
    assert.same(contents, dump(store))
    assert(store:close())
    assert.equal(before, disk.fingerprint(path))
  end)

  it("appends without reusing an offset", function()
    local events = assert(support.open(path):topic "events")
    local offset = assert(events:append("new", "record", { partition = 0 }))
    if killed and boot == "another boot" then
      assert.is_true(offset > 31, "the log resumes at the reserved end")
    else
      assert.equal(31, offset)
    end
    local last = support.words(events:records { partition = 0, from = 30 })
    assert.equal("buffered=0 new=record", last)
  end)

  it("restores a table from its snapshot", function()
    local prices = assert(support.open(path):table("prices", {
      snapshot = true,
      schema = "1",
      decode = function(value) return { price = tonumber(value) } end,
    }))
    -- The function that wrote it added `saved`. From format 6 on, its digest shows the difference.
    local has_digest = tonumber(archive:match "^format%-(%d+)") >= 6
    local note = has_digest and prices:stats().note
    assert.equal(has_digest and "log" or "snapshot", prices:stats().origin)
    assert(not has_digest or note:find "another schema: decoded=%x+ 1,", note)
    assert.equal(3, prices:count())
    local saved = not has_digest and { true, 0.5, "text" } or nil
    assert.same({ price = 10, saved = saved }, prices:get "p2")
    assert.same({ price = 13 }, prices:get "buffered")
    assert.same({ 9, 1699999940000 }, { select(2, prices:entry "p2") })
    assert(prices:close())
  end)

  it("opens a shared table", function()
    local prices = assert(support.open(path):table("prices", { shared = true }))
    assert.same({ 3, "10", "13" }, { prices:count(), prices:get "p2", prices:get "buffered" })
  end)

  it("resumes a group at its commits", function()
    local consumer = assert(support.open(path):consumer {
      group = "billing", topics = { "events" },
    })
    local first = {}
    for record in consumer:records() do
      first[record.partition] = first[record.partition] or record.offset
    end
    assert.same({ [0] = 10, [1] = 20 }, first)
    assert(consumer:commit())
    assert(consumer:close())
  end)

  it("compacts by its policy script", function()
    local history = assert(support.open(path):topic "history")
    assert(history:append("k", 6))
    assert(history:roll())
    assert(history:compact { force = true })
    assert.equal("k=5 k=6", support.words(history:records()))
  end)
end

local archives = disk.list(DATA, "format-")
assert(#archives > 0, "no fixtures in " .. DATA)
for _, archive in ipairs(archives) do
  for _, boot in ipairs { "the same boot", "another boot" } do
    describe(archive .. " from " .. boot, function() describe_fixture(archive, boot) end)
  end
end
