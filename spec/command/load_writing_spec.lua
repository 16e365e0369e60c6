-- How `load` writes: to the log and the table's file, or for a new table to the log alone.
local loads = require "loads"
local of = require "commands"
local scripts = require "scripts"
local support = require "support"

local ROWS = 5000 -- More than one step.

-- The command, with the Lua code of its first argument before it.
local PATCHED = [[
writer, core = require "sediment.command.load.writer", require "sediment.core"
function kill() io.popen "kill -KILL $PPID":close() end
function after_call(object, name, number, action)
  local f = object[name]
  object[name] = function(...)
    local a, b, c = f(...)
    number = number - 1
    if number == 0 then action() end
    return a, b, c
  end
end
assert(load(table.remove(arg, 1)))()
os.exit(require "sediment.command"(arg), true)]]

-- Makes `map` the methods of a table's file.
local MAP = 'local map = debug.getregistry()["sediment.map"].__index; '

describe("the writes of a load", function()
  local directory, store

  before_each(function()
    support.now = os.time() * 1000 -- The command has the machine's clock.
    store, directory = loads.begin()
  end)
  after_each(support.cleanup)

  local function csv(count, value)
    local lines = { "id,n" }
    for n = 1, count do lines[n + 1] = ("k%d,%d"):format(n * 7919 % count, value) end
    return table.concat(lines, "\n") .. "\n"
  end

  local function patched(code, text, ...)
    of.write(PATCHED, "patched.lua")
    of.write(text, "f.csv")
    return scripts.run(directory, "patched.lua", code, "load", "t", "f.csv", "--store=store",
      "--key=id", ...)
  end

  local function check_rows(count, value)
    local found, last = 0, ""
    for key, row in assert(store:kv "t"):range() do
      assert(key > last and row.id == key and row.n == value, key)
      found, last = found + 1, key
    end
    assert.equal(count, found)
  end

  it("reach a reader and a watcher that had the empty table open", function()
    assert(store:topic("t", { cleanup_policy = "compact", format = "json" }))
    local changes = 0
    local reader = assert(store:table("t", { shared = true }))
    local watcher = assert(store:table("t", {
      shared = true, on_change = function() changes = changes + 1 end,
    }))
    loads.ok(csv(ROWS, 1), "--key=id")
    assert.same({ ROWS, 1 }, { reader:count(), reader:get("k7").n })
    assert(watcher:update())
    assert.equal(ROWS, changes)
    check_rows(ROWS, 1)
  end)

  for name, code in pairs {
    ["between two steps"] = 'after_call(core, "write_rows", 1, kill)',
    ["after it has dropped the empty file"] = MAP .. 'after_call(map, "discard", 1, kill)',
    ["while it builds the file"] = MAP
      .. 'after_call(map, "discard", 1, function() after_call(map, "step", 3, kill) end)',
  } do
    it("are finished by the next load after a kill " .. name, function()
      assert.equal(137, select(2, patched(code, csv(ROWS, 1))))
      assert.matches(" 0 changed", loads.ok(csv(ROWS, 1), "--key=id"))
      check_rows(ROWS, 1)
      assert.equal(ROWS, store:topic("t"):latest())
    end)
  end

  for name, earlier_rows in pairs { ["an empty table"] = 0, ["changed rows"] = 2 * ROWS } do
    it("leave no backlog for the readers of " .. name .. " after a kill", function()
      local reader = assert(store:kv("t", { format = "json" }))
      if earlier_rows > 0 then loads.ok(csv(earlier_rows, 1), "--key=id") end
      assert(reader:update())
      local code = 'after_call(core, "write_rows", 2, kill)'
      assert.equal(137, select(2, patched(code, csv(2 * ROWS, 2))))
      assert.equal(earlier_rows + 2 * 4096, reader.map:position(0))
    end)
  end

  it("that precede a failure reach a reader", function()
    loads.ok(csv(ROWS, 1), "--key=id")
    local reader = assert(store:table("t", { shared = true }))
    local said = patched(
      'after_call(core, "write_rows", 1, function() error(core.error("broken", "io")) end)',
      csv(ROWS, 2))
    assert.matches("broken (run the load again to finish it)", said, 1, true)
    assert.equal(2, reader:get("k" .. 7919 % ROWS).n)
  end)

  describe("with several partitions", function()
    local topic

    before_each(function()
      topic = assert(store:topic("t", { cleanup_policy = "compact", partitions = 3 }))
    end)

    local function stored(key) return (assert(store:kv("t", { format = "string" })):get(key)) end

    it("go to the partition that has the key", function()
      for p = 0, 2 do assert(topic:append("k" .. p, "{}", { partition = p })) end
      loads.ok(csv(2, 5), "--key=id", "--max-delete=1")
      for p = 0, 2 do assert.equal(2, topic:latest(p)) end
      assert.same({ '{"id":"k1","n":5}' }, { stored "k1", stored "k2" })
    end)

    it("replace and delete a key that has newer records in all of them", function()
      for p = 0, 2 do
        local options = { partition = p, timestamp = support.now + 600000 }
        assert(topic:append("k0", "{}", options) and topic:append("old", "{}", options))
      end
      loads.ok(csv(1, 5), "--key=id", "--max-delete=1")
      assert.same({ '{"id":"k0","n":5}' }, { stored "k0", stored "old" })
    end)

    it("are repeated if another writer has put the key elsewhere meanwhile", function()
      for _, key in ipairs { "k0", "old" } do assert(topic:append(key, "{}", { partition = 0 })) end
      local intruder = [[
        local function put(key)
          local other = assert(require "sediment".open("store", { background = false }))
          local options = { partition = 1, timestamp = os.time() * 1000 + 600000 }
          assert(assert(other:topic "t"):append(key, "{}", options) and other:close())
        end
        after_call(core, "write_rows", 1, function() put "k0" end)
        after_call(core, "write_rows", 2, function() put "old" end)]]
      local said = patched(intruder, csv(1, 5), "--max-delete=1")
      assert.matches("1 changed, 0 unchanged, 1 deleted", said)
      assert.same({ '{"id":"k0","n":5}' }, { stored "k0", stored "old" })
    end)
  end)

  it("delete a missing key although another writer has kept the number of keys", function()
    loads.ok(csv(20, 1), "--key=id")
    local said = patched([[after_call(core, "compare_rows", 1, function()
      local other = assert(require "sediment".open("store", { background = false }))
      assert(assert(other:kv "t"):delete "k0" and other:close())
    end)]], csv(19, 1))
    assert.matches("19 unchanged, 1 deleted", said)
  end)

  it("and the comparison use the table's own methods if its file is unusable", function()
    loads.ok(csv(20, 1), "--key=id")
    local code = 'require("sediment.command.load.target").map_of = function() end'
    assert.matches("0 added, 19 changed, 0 unchanged, 1 deleted", (patched(code, csv(19, 2))))
    check_rows(19, 2)
  end)
end)
