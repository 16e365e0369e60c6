-- Transactions beside a full disk, suspended processes, containers and other users.
local disk = require "disk"
local of = require "state"
local sandbox = require "deployment.sandbox"
local support = require "support"
local suspended = require "suspended"

local as_root = sandbox.privileged and it or pending

local PAIR = [[
local store = assert(open())
local t, u = assert(store:topic("t", {})), assert(store:topic("u", {}))
assert(t:append("k", "plain"))
assert(store:transaction(function(tx) tx:append(t, "k", "pair") tx:append(u, "k", "pair") end))
assert(u:append("k", "plain"))
os.exit()
]]
local READ = [[
local store, _, code = open { readonly = %s }
print(code or values(store:topic "t") .. "; " .. values(store:topic "u"))
]]

describe("a transaction", function()
  local mount
  after_each(function()
    support.cleanup(mount and function() disk.run("umount -l '" .. mount .. "'") end)
    mount = nil
  end)

  as_root("survives a crash in a container with a boot id of its own", function()
    local box = sandbox.new()
    local container = sandbox.mounted(
      "cat /proc/sys/kernel/random/uuid > id; mount -B id /proc/sys/kernel/random/boot_id")
    for _, where in ipairs { container, "", container } do
      assert.equal("", box:lua(PAIR, where))
    end
    assert.equal("busy", box:lua(READ:format(true)))
    local expected = ("plain pair"):rep(3, " ") .. "; " .. ("pair plain"):rep(3, " ")
    assert.equal(expected, box:lua(READ:format(false)))
    assert.equal(expected, box:lua(READ:format(true)))
  end)

  as_root("leaves files that the store's other users can use", function()
    local box = sandbox.new()
    box:sh "mkdir -m 2775 store && chown 61001:61000 store"
    assert.equal("", box:lua(PAIR, sandbox.user(61001, 61000)))
    assert.equal("plain pair; pair plain", box:lua(READ:format(true), sandbox.user(61003)))
    assert.equal("", box:lua(PAIR, sandbox.user(61002, 61000)))
    local found = box:lua(READ:format(false), sandbox.user(61001, 61000))
    assert.equal("plain pair plain pair; pair plain pair plain", found)
  end)

  it("commits to other partitions, and reads, while a writer is suspended", function()
    local path, store, topic = support.begin { retention_ms = -1 }
    local other, state = assert(store:topic("other", {})), assert(store:table "t")
    local function append(tx) tx:append(other, "k", "v") end
    assert(store:transaction(function(tx) tx:append(topic, "a", "1") end))
    assert(store:transaction(append))
    local holder = suspended.in_append(path)
    finally(holder.kill)
    assert(store:transaction(append, { sync = true }))
    assert.same({ true, "1" }, { store:transaction(function(tx) return tx:get(state, "a") end) })
    holder.kill()
    assert(store:transaction(function(tx) tx:put(state, "a", tx:get(state, "a") + 1) end))
    assert.equal("2", state:get "a")
  end)

  for _, way in ipairs { "retention", "delete_records", "delete_topic", "reopening" } do
    as_root("is whole or absent on a full disk, which is freed after " .. way, function()
      local directory = support.path() .. "-disk"
      assert.equal(0, disk.run(("mkdir '%s' && mount -t tmpfs -o size=4m tmpfs '%s'")
        :format(directory, directory)))
      mount = directory
      local store, count = support.open(directory .. "/s"), 0
      local large = assert(store:topic("t", { segment_bytes = 100000, retention_ms = -1 }))
      local small = assert(store:topic("small", { cleanup_policy = "compact" }))
      local function commit(size)
        local done, message, code, outcome = store:transaction(function(tx)
          tx:append(small, "count", count + 1)
          tx:append(large, count + 1, ("x"):rep(size))
        end, { sync = count % 7 == 0 })
        assert(done or code == "disk_full", message)
        if done or outcome == "committed" then count = count + 1 end
        return done, message
      end
      for _, size in ipairs { 70000, 5000, 10, 10 } do
        while commit(size) do end
        disk.run(("cat /dev/zero >> '%s/filler' 2> /dev/null"):format(directory))
      end
      if way == "reopening" then
        store:close()
        store = support.open(directory .. "/s")
        large, small = store:topic "t", store:topic "small"
      end
      assert.same({ count, count }, { #support.collect(large:records()), small:latest() })
      if way == "delete_topic" then
        assert(store:delete_topic "t")
      elseif way == "delete_records" then
        assert(large:delete_records(count))
      else
        assert(large:alter { retention_bytes = 1 })
      end
      local report = assert(store:maintain())
      assert.equal(0, report.failed, report.reason)
      large = assert(store:topic("t", {}))
      assert(commit(70000))
      assert(store:close())
      store = support.open(directory .. "/s")
      assert.equal("count=" .. count, of.contents(store:table "small"))
      assert.same({}, store:verify().problems)
    end)
  end
end)
