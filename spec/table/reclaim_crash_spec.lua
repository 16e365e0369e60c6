-- Maintenance is killed on a full disk, between removing expired values and their tombstones.
local disk = require "disk"
local support = require "support"

local KEYS, VALUE, MINUTE = 2000, ("x"):rep(1000), 60000
local MAINTAIN = [[
  local path, now = ...
  local function clock() return tonumber(now) end
  require("sediment").open(path, { background = false, clock = clock }):maintain()]]

local KINDS = {
  ["in memory"] = {},
  ["that began with a snapshot"] = { snapshot = true },
  ["that is shared"] = { shared = true },
  ["whose file has made room"] = { shared = true, live = 2000 },
  ["that is shared, and read without a file"] = { shared = true, readonly = true },
}

describe("after a crash while a full disk is freed,", function()
  local directory, is_mounted

  before_each(function()
    directory = support.foreign() .. "disk/"
    is_mounted = disk.run(("mkdir '%s' && mount -t tmpfs -o size=16m tmpfs '%s' 2>&-")
      :format(directory, directory)) == 0
  end)
  after_each(function()
    support.cleanup(is_mounted and function() disk.run(("umount -l '%s'"):format(directory)) end)
  end)

  local function crash(state)
    local shim, fill = directory .. "../kill.so", directory .. "fill"
    assert.equal(0, disk.run(
      ("cc -D_GNU_SOURCE -shared -fPIC -o '%s' spec/table/kill_at_unlink.c"):format(shim)))
    disk.run(("cat /dev/zero > '%s' 2>&-"):format(fill))
    support.now = support.now + MINUTE
    local command = ([[exec 2>&-; LD_PRELOAD="$LD_PRELOAD %s" %s '%ss' %.0f; exit $?]])
      :format(shim, disk.script(directory .. "../m.lua", MAINTAIN), directory, support.now)
    if disk.run(command) ~= 137 then
      assert(state:update()) -- It releases the file that maintenance has removed.
      assert.equal(137, disk.run(command))
    end
    assert(os.remove(fill))
  end

  for name, kind in pairs(KINDS) do
    for partitions = 1, 2 do
      it(("a table %s reports each expiry once (%d)"):format(name, partitions), function()
        if not is_mounted then return pending "needs the right to mount" end
        local store = support.open(directory .. "s")
        local config = { cleanup_policy = "compact", partitions = partitions }
        local topic = assert(store:topic("t", config))
        for i = 1, kind.live or 1 do assert(topic:append("live" .. i, VALUE)) end
        for i = 1, KEYS do assert(topic:append("k" .. i, VALUE, { ttl = "1m" })) end
        local from = kind.readonly and support.open(directory .. "s", { readonly = true }) or store
        local options = { shared = kind.shared, snapshot = kind.snapshot }
        if kind.snapshot then assert(from:table("t", options):close()) end
        local state = assert(from:table("t", options))
        local watcher = state:watch()
        crash(state)
        local counts = {}
        for _ = 1, 2 do
          assert.equal(0, store:maintain().failed)
          for key, value in function() return watcher:poll(0) end do
            counts[key] = (counts[key] or 0) + 1
            assert.is_nil(value)
          end
          support.now = support.now + MINUTE
        end
        for i = 1, KEYS do assert.equal(1, counts["k" .. i], "k" .. i) end
        assert.same({ kind.live or 1, VALUE }, { state:count(), state:get "live1" })
      end)
    end
  end
end)
