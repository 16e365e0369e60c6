-- .kafka_cleanshutdown lets a broker skip recovery, so it exists only if every acknowledged record
-- is in a log file, whichever writer has appended it.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

-- os.exit closes nothing, so for the store it is a crash.
local CRASHING = [[
local store = assert(require("sediment").open(arg[1], { background = false }))
%s
os.exit(0)
]]

describe("the mark of a clean shutdown", function()
  local path, store

  before_each(function() path, store = support.begin() end)
  after_each(support.cleanup)

  local function crash_after(code)
    disk.write(path .. ".lua", CRASHING:format(code))
    assert.same({ "", 0 }, { scripts.run("/", path .. ".lua", path) })
  end

  local function is_marked() return disk.exists(path .. "/.kafka_cleanshutdown") end

  -- It reads the file as a broker would, so a preallocated end is an error too.
  local function values_in_file(partition)
    local values, bytes = {}, disk.read(path .. "/" .. partition .. "/" .. disk.log(0))
    for _, batch in ipairs(disk.batches(bytes)) do
      for _, record in ipairs(batch.records) do values[#values + 1] = record.value end
    end
    return table.concat(values, " ")
  end

  it("follows a crashed writer's records in topics that the last writer has not used", function()
    crash_after [[
      local topic = assert(store:topic("t", { partitions = 3 }))
      for p = 0, 2 do assert(topic:append("k", "v" .. p, { partition = p })) end]]
    assert(store:close())
    assert.is_true(is_marked())
    for p = 0, 2 do assert.equal("v" .. p, values_in_file("t-" .. p)) end
  end)

  it("follows its transactions, and leaves no journal", function()
    crash_after [[
      local a, b = assert(store:kv "a"), assert(store:topic("b", {}))
      assert(store:transaction(function(tx)
        tx:put(a, "k", "one")
        tx:append(b, "k", "two")
      end, { sync = true }))
      assert(b:append("k", "three"))]]
    assert(store:close())
    assert.is_true(is_marked())
    assert.same({ "one", "two three" }, { values_in_file "a-0", values_in_file "b-0" })
    assert.is_false(disk.exists(path .. "/sediment.journal"))
  end)

  it("is left out while such a partition cannot be opened, and loses nothing", function()
    crash_after 'assert(assert(store:topic("t", {})):append("k", "v"))'
    local metadata = path .. "/t-0/partition.metadata"
    local intact = disk.read(metadata)
    disk.write(metadata, "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ")
    assert(store:close())
    assert.is_false(is_marked())

    assert(support.open(path):close()) -- This writer cannot recover the partition either.
    assert.is_false(is_marked())

    disk.write(metadata, intact)
    assert(support.open(path):close())
    assert.is_true(is_marked())
    assert.equal("v", values_in_file "t-0")
  end)

  it("needs no partition of a writer that has closed the store", function()
    crash_after 'assert(assert(store:topic("t", {})):append("k", "v")) assert(store:close())'
    assert(os.remove(path .. "/t-0/sediment.control")) -- Opening the partition would recreate it.
    assert(store:close())
    assert.is_true(is_marked())
    assert.is_false(disk.exists(path .. "/t-0/sediment.control"))
  end)
end)
