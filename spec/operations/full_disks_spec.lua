-- Full disks on real file systems. Each case mounts a new image in a mount namespace of its own, so
-- the kernel unmounts it and detaches its loop device even if the case is killed.
local support = require "support"
local disk = require "disk"
local releases = require "releases"

local LUA = os.getenv "SEDIMENT_LUA" or "lua5.4"

-- Image sizes are near the minimum of each mkfs.
local FILE_SYSTEMS = {
  { name = "xfs", size = "300M", mkfs = "mkfs.xfs -q -K" },
  { name = "btrfs", size = "128M", mkfs = "mkfs.btrfs -q -K" },
  { name = "ext4", size = "64M", mkfs = "mkfs.ext4 -q -b 4096" },
  { name = "tmpfs" },
}

local WAYS = { "delete_records", "one_segment", "retention", "delete_topic", "compaction" }

-- Options of spec/full_disk/case.lua. The two Luas share the combinations between them.
local VARIANTS = rawget(_G, "jit")
    and { "cloned foreign", "background competitor", "command foreign", "killed" }
  or { "plain", "foreign reopen", "command", "copied foreign competitor" }

-- Arguments of spec/full_disk/backlog.lua.
local BACKLOGS = rawget(_G, "jit") and {
  "batches 200 one_segment,partitions", "retries 1000000 one_segment", "by_hand 5000 competitor",
  "checkpoint 2000 new", "tables 2000 spare",
} or {
  "work 5000 new", "work 5000 spare", "retries 20000 partitions", "tables 2000 one_segment",
  "windows 2000 competitor", "tables 2000 new",
}

-- Arguments of spec/full_disk/export.lua.
local EXPORTS = { "records file", "records space", "batches file", "commands space" }

local function run(fs, command)
  local dir = support.path()
  local mount = "mount -t tmpfs -o size=32m tmpfs disk"
  if fs.mkfs then
    mount = ("truncate -s %s image && %s image > /dev/null"):format(fs.size, fs.mkfs)
      .. " && mount -o loop image disk"
  end
  local script = ("mkdir -p '%s/disk' && (cd '%s' && %s) || exit 77\ntimeout 120 %s '%s/disk'\n")
  disk.write(dir .. ".sh", script:format(dir, dir, mount, command, dir))
  local status = disk.run(("unshare -m sh '%s.sh' > '%s.out' 2>&1"):format(dir, dir))
  os.remove(dir .. "/image")
  return status, disk.read(dir .. ".out")
end

for _, fs in ipairs(FILE_SYSTEMS) do
  describe("a full " .. fs.name, function()
    local mountable
    after_each(function() support.cleanup() end)

    for _, variant in ipairs(VARIANTS) do
      it(("is freed by each way to delete (%s)"):format(variant), function()
        if mountable == nil then mountable = run(fs, "true") == 0 end
        if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
        for _, way in ipairs(WAYS) do
          local case = ("%s spec/full_disk/case.lua %s '%s'"):format(LUA, way, variant)
          local _, output = run(fs, case)
          assert.equal(way .. " freed the disk\n", output)
        end
      end)
    end

    it("does not keep an older store from being opened, read and freed", function()
      if mountable == nil then mountable = run(fs, "true") == 0 end
      if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
      local old = releases.build(releases.COMMITS["0.9.0"])
      if not old then return pending "the git history lacks release 0.9.0" end
      for _, variant in ipairs { "reserved", "unreserved" } do
        local case = ("%s spec/full_disk/older_store.lua '%s' %s"):format(LUA, old, variant)
        assert.equal("the older store was freed\n", (select(2, run(fs, case))))
      end
    end)

    it("accepts the unchanged declarations of a new process", function()
      if mountable == nil then mountable = run(fs, "true") == 0 end
      if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
      local _, output = run(fs, LUA .. " spec/full_disk/declarations.lua " .. fs.name)
      assert.equal("every start has succeeded\n", output)
    end)

    it("resumes the cleanup of a restored store when an append finds no room", function()
      if mountable == nil then mountable = run(fs, "true") == 0 end
      if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
      assert.equal("resumed\n", (select(2, run(fs, LUA .. " spec/full_disk/restored.lua"))))
    end)

    it("blocks a job, which resumes by itself once there is space", function()
      if mountable == nil then mountable = run(fs, "true") == 0 end
      if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
      for _, kind in ipairs { "tables", "checkpoint", "plain" } do
        local case = ("%s spec/full_disk/job.lua %s %d")
          :format(LUA, kind, rawget(_G, "jit") and 0 or 120)
        assert.equal("nothing is lost\n", (select(2, run(fs, case))), kind)
      end
    end)

    -- The case needs an exact amount of free space.
    if fs.name == "tmpfs" then
      for _, case in ipairs(EXPORTS) do
        it("blocks an export, which resumes once there is space: " .. case, function()
          if mountable == nil then mountable = run(fs, "true") == 0 end
          if not mountable then return pending("needs the right to mount " .. fs.name) end
          local _, output = run(fs, LUA .. " spec/full_disk/export.lua " .. case)
          assert.equal("nothing is lost\n", output)
        end)
      end
    end

    it("blocks a job with views, which converge once there is space", function()
      if mountable == nil then mountable = run(fs, "true") == 0 end
      if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
      local _, output = run(fs, LUA .. " spec/full_disk/views.lua")
      assert.equal("the views are right\n", output)
    end)

    it("fails a work queue's calls without effect, and the queue resumes", function()
      if mountable == nil then mountable = run(fs, "true") == 0 end
      if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
      assert.equal("nothing is lost\n", (select(2, run(fs, LUA .. " spec/full_disk/queue.lua"))))
    end)

    it("is freed of an event topic's keys", function()
      if mountable == nil then mountable = run(fs, "true") == 0 end
      if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
      local _, output = run(fs, LUA .. " spec/full_disk/event_keys.lua")
      assert.equal("the disk is freed\n", output)
    end)

    it("is freed of the tombstones that a kv keeps for a group", function()
      if mountable == nil then mountable = run(fs, "true") == 0 end
      if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
      local _, output = run(fs, LUA .. " spec/full_disk/tombstones.lua")
      assert.equal("the disk is freed\n", output)
    end)

    for _, case in ipairs(BACKLOGS) do
      it(("is freed by working off its backlog (%s)"):format(case), function()
        if mountable == nil then mountable = run(fs, "true") == 0 end
        if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
        local _, output = run(fs, ("%s spec/full_disk/backlog.lua %s"):format(LUA, case))
        assert.equal("the backlog is done\n", output)
      end)
    end

    it("is freed by a commit of a group in retention.groups", function()
      if mountable == nil then mountable = run(fs, "true") == 0 end
      if not mountable then return pending("needs mkfs and the right to mount " .. fs.name) end
      local variant = rawget(_G, "jit") and "command foreign" or "plain"
      local _, output = run(fs, ("%s spec/full_disk/case.lua queue '%s'"):format(LUA, variant))
      assert.equal("queue freed the disk\n", output)
    end)
  end)
end
