-- A writer of many topics holds one file lock for all of them, and they stay as safe as with many.
local support = require "support"
local disk = require "disk"

local TOPICS = 130

-- Prints the number of locks that it holds on sediment.lock, or the code of its failure.
local OTHER = [[
local sediment = require "sediment"
local store = assert(sediment.open(arg[1], { background = false }))
local function locks()
  local pid = io.open("/proc/self/stat"):read "*n"
  -- find may report the other end of its own pipe, which this process is still closing.
  local find = "find /proc/%d/fd -lname '*/sediment.lock' -printf %%f 2> /dev/null"
  local fd = io.popen(find:format(pid))
  return select(2, io.open("/proc/self/fdinfo/" .. fd:read "*a"):read("*a"):gsub("OFDLCK", ""))
end
local ok, _, code = assert(load(arg[2]))(store)
print(ok and locks() or code)
store:close()
]]

local OPEN_ALL = [[local store = ...
  for i = 1, %d do assert(store:topic("t" .. i)) end
  return true]]

describe("a store of many topics", function()
  local path, store

  local function other(code)
    local command = ("%s '%s' '%s' 2>&1"):format(disk.script(path .. ".lua", OTHER), path, code)
    local process = assert(io.popen(command))
    local said = process:read "*a"
    process:close()
    return tonumber(said) or said:match "(.-)%s*$"
  end

  before_each(function()
    path, store = support.begin()
    for i = 1, TOPICS do assert(store:topic("t" .. i, {}):append("k", "v")) end
    support.damaged()
  end)
  after_each(support.cleanup)

  it("takes three locks of a second writer that opens them all", function()
    assert.equal(3, other(OPEN_ALL:format(TOPICS)))
  end)

  it("takes three locks of the first writer", function()
    store:close()
    assert.equal(3, other "return true")
  end)

  it("lets a second writer create, extend and import topics", function()
    store:topic("t1"):flush()
    assert.is_number(other(([[local store = ...
      assert(store:topic("new", {}):append("k", "v"))
      assert(store:topic("t2", { partitions = 2 }):append("k", "v", { partition = 1 }))
      assert(store:backup "%s.backup")
      return store:import("imported", "%s.backup/t1-0")]]):format(path, path)))
    assert.equal("k=v", support.words(store:topic("new"):records()))
    assert.equal("k=v", support.words(store:topic("t2"):records { partition = 1 }))
    assert.equal("k=v", support.words(store:topic("imported"):records()))
  end)

  it("keeps others from recreating the control page of an open partition", function()
    os.remove(path .. "/t" .. TOPICS .. "-0/sediment.control")
    assert.equal("locked", other(('return (...):topic "t%d"'):format(TOPICS)))
    assert.equal("k=v", support.words(store:topic("t" .. TOPICS):records()))
  end)

  it("keeps a lock for each topic while a partition awaits recovery", function()
    local last = path .. "/t" .. TOPICS .. "-0"
    store:close()
    os.rename(last, last .. ".away")
    disk.write(last, "not a directory")
    store = support.open(path)
    assert.equal(2 + TOPICS - 1, other(OPEN_ALL:format(TOPICS - 1)))
    os.remove(last)
    os.rename(last .. ".away", last)
    assert.equal("k=v", support.words(store:topic("t" .. TOPICS):records()))
  end)
end)
