-- Containers may be shown another boot id, or none. make kills covers PID namespaces and musl.
local disk = require "disk"
local sandbox = require "deployment.sandbox"
local support = require "support"

local as_root = sandbox.privileged and it or pending

local BOOT_ID = "/proc/sys/kernel/random/boot_id"
local CONTAINERS = {
  ["its own"] = sandbox.mounted("cat /proc/sys/kernel/random/uuid > id; mount -B id " .. BOOT_ID),
  ["a masked"] = sandbox.mounted("mount -B /dev/null " .. BOOT_ID),
  ["no"] = sandbox.mounted "mount -t tmpfs none /proc/sys",
}

local READ = [[
local store = assert(open { readonly = true })
print(values(store:topic "t"), values(sediment.open_partition "store/t-0"))
]]
local APPEND_AND_CRASH = "assert(open()):topic('t', {}):append('k', 'container') os.exit()"

describe("a container", function()
  local box
  before_each(function() box = sandbox.new() end)
  after_each(support.cleanup)

  for kind, container in pairs(CONTAINERS) do
    as_root("with " .. kind .. " boot id shares buffered records with the host", function()
      local topic = support.open(box.path):topic("t", {})
      topic:append("k", "host")
      assert.equal("host\thost", box:lua(READ, container))
      assert.equal("", box:lua(APPEND_AND_CRASH, container))
      assert.equal("k=host k=container", support.words(topic:records()))
    end)

    as_root("with " .. kind .. " boot id loses no buffered record in a crash", function()
      assert.equal("", box:lua(APPEND_AND_CRASH, container))
      assert.equal("container\tcontainer", box:lua(READ))
      assert.equal("container\tcontainer", box:lua(READ, container))
      assert.equal("container", box:lua("print(values(open():topic 't'))", container))
    end)

    as_root("with " .. kind .. " boot id loses nothing in repeated crashes", function()
      for _, where in ipairs { container, container, "", "", container, container } do
        assert.equal("", box:lua(APPEND_AND_CRASH, where))
      end
      assert.equal(("container"):rep(6, " "), box:lua("print(values(open():topic 't'))", container))
    end)

    as_root("with " .. kind .. " boot id loses nothing in a crash after compaction", function()
      box:lua([[
        local topic = open():topic("t", { cleanup_policy = "compact", segment_bytes = 70 })
        for i = 1, 4 do topic:append("k", i) end
        topic:compact { force = true }
        os.exit()]], container)
      assert.equal("3 4", box:lua("print(values(open():topic 't'))", container))
    end)
  end

  as_root("without fallocate does not write to live control files when it opens", function()
    disk.write(box.directory .. "/second.sh", sandbox.command "open():topic 't' " ..
      [[ -e 'print(io.open "/proc/self/io":read "*a":match "syscw: (%d+)") os.exit()']])
    local ramfs = sandbox.mounted "mkdir store; mount -t ramfs none store"
    assert.equal("0\nv", box:lua([[
      local topic = open():topic("t", {})
      topic:append("k", "v")
      os.execute "sh second.sh"
      print(values(topic))]], ramfs))
  end)

  local max_map_count = tonumber(disk.read "/proc/sys/vm/max_map_count")
  local limited = max_map_count < 100000 and it or pending
  limited("rejects more partitions than it can map, before creating any", function()
    local _, message, code = support.open(box.path):topic("t", { partitions = 100000 })
    assert.equal("too_large", code)
    assert.matches("vm.max_map_count", message)
    assert.same({}, disk.list(box.path, "t-"))
  end)
end)
