-- A partition that has lost the end of a clean shutdown is corrupt until the operator accepts that.
local disk = require "disk"
local support = require "support"

describe("a partition that was shut down cleanly", function()
  local path

  local function file(base) return path .. "/t-0/" .. disk.log(base) end
  local function marker() return path .. "/t-0/sediment.accept-loss-6" end

  local function truncate(base, share)
    local bytes = disk.read(file(base))
    disk.write(file(base), bytes:sub(1, math.floor(#bytes * share)))
  end

  local function remove(base)
    assert(os.execute("rm '" .. file(base):gsub("log$", "'*")))
  end

  -- Topic t has the segments 0, 2 and 4, each with two batches of one size.
  local function create(is_backup)
    path = support.path()
    local store = support.open(path)
    local topic = assert(store:topic("t", { retention_ms = -1 }))
    for i = 0, 5 do
      if i == 2 or i == 4 then assert(topic:roll()) end
      assert(topic:append_batch { { key = "k" .. i, value = "v" } })
    end
    assert(store:topic("other", { retention_ms = -1 }):append("k", "v"))
    if is_backup then
      path = path .. ".backup"
      assert(store:backup(path))
    end
    assert(store:close())
  end

  after_each(function()
    support.damaged()
    support.cleanup()
  end)

  local losses = {
    ["ends within a batch"] = { kept = 5, cause = function() truncate(4, 0.75) end },
    ["ends between batches"] = { kept = 5, cause = function() truncate(4, 0.5) end },
    ["is empty"] = { kept = 4, cause = function() truncate(4, 0) end },
    ["has only its indexes"] = { kept = 4, cause = function() assert(os.remove(file(4))) end },
    ["ends in zeros"] = {
      kept = 5,
      cause = function()
        local bytes = disk.read(file(4))
        disk.write(file(4), bytes:sub(1, #bytes / 2) .. ("\0"):rep(#bytes / 2))
        os.remove(path .. "/t-0/sediment.control") -- A copy gets that file later.
      end,
    },
    ["is missing"] = { kept = 4, cause = function() remove(4) end },
    ["is missing with all others"] = {
      kept = 0,
      cause = function()
        for base = 0, 4, 2 do remove(base) end
      end,
    },
  }

  for name, loss in pairs(losses) do
    for kind, is_backup in pairs { store = false, backup = true } do
      it(("is corrupt in a %s if its last segment %s"):format(kind, name), function()
        create(is_backup)
        loss.cause()
        local page = not is_backup and "sediment.control" or nil -- Mapping it changes its time.
        local before = disk.fingerprint(path .. "/t-0", page)
        local store = support.open(path)
        local _, message, code = store:topic "t"
        assert.equal("corrupt", code)
        assert.matches(marker(), message, 1, true)
        assert.equal(1, store:topic("other"):append("k", "v"))
        assert.is_false(store:verify().ok)
        assert(store:close())
        assert.equal("corrupt", select(3, support.open():import("t", path .. "/t-0")))
        assert.equal(before, disk.fingerprint(path .. "/t-0", page))

        local reader = support.open(path, { readonly = true })
        assert.equal("corrupt", select(3, reader:table "t"))

        disk.write(marker(), "")
        store = support.open(path)
        local topic = assert(store:topic "t")
        assert.equal(loss.kept, #support.collect(topic:records()))
        assert.equal(6, topic:append("k", "v"))
        assert.is_false(disk.exists(marker()))
        assert.same({}, store:verify().problems)
      end)
    end
  end

  for name, cause in pairs {
    ["within its last segment"] = function() truncate(4, 0.5) end,
    ["before its first file"] = function() assert(os.execute("rm '" .. path .. "/t-0/'*")) end,
  } do
    it("is corrupt if a copy without its state file has stopped " .. name, function()
      create(true)
      assert(os.remove(path .. "/t-0/sediment.state"))
      cause()
      for _ = 1, 2 do
        local store = support.open(path)
        assert.equal("corrupt", select(3, store:topic "t"))
        assert(store:close())
        assert.is_false(support.open(path, { readonly = true }):verify().ok)
      end
      disk.write(marker(), "")
      assert.equal(6, support.open(path):topic("t"):append("k", "v"))
    end)
  end

  it("opens again once its segment is back", function()
    create(true)
    local bytes = disk.read(file(4))
    truncate(4, 0.5)
    local store = support.open(path)
    assert.equal("corrupt", select(3, store:topic "t"))
    disk.write(file(4), bytes)
    assert.equal(6, store:topic("t"):latest())
  end)

  it("is not backed up without its end", function()
    create(false)
    truncate(4, 0.5)
    for _, readonly in ipairs { true, false } do
      local store = support.open(path, { readonly = readonly })
      assert.equal("corrupt", select(3, store:backup(path .. ".backup")))
    end
  end)

  it("leaves the other partitions of its topic usable", function()
    create(false)
    local store = support.open(path)
    assert(store:topic("t"):alter { partitions = 2 } and store:close())
    truncate(4, 0.5)
    store = support.open(path)
    local topic = assert(store:topic "t")
    assert.equal("corrupt", select(3, topic:append("k", "v", { partition = 0 })))
    assert.equal(0, topic:append("k", "v", { partition = 1 }))
    assert.equal("k=v", support.words(topic:records { partition = 1 }))
    assert.equal("corrupt", select(3, store:table "t"))
    assert.equal("corrupt", select(3, store:table("t", { shared = true })))
  end)

  it("can be imported without its end once the loss is accepted", function()
    create(true)
    truncate(4, 0.75)
    disk.write(marker(), "")
    assert.equal(5, (support.open():import("t", path .. "/t-0")))
  end)

  it("is not imported if its last batch is corrupt", function()
    create(true)
    disk.write(file(4), disk.read(file(4)):sub(1, -3) .. "??")
    assert.equal("corrupt", select(3, support.open():import("t", path .. "/t-0")))
  end)

  it("can be deleted while it is corrupt", function()
    create(true)
    truncate(4, 0.5)
    assert(support.open(path):delete_topic "t")
  end)

  it("needs no segment for records that were deleted", function()
    create(false)
    local store = support.open(path)
    assert(store:topic("t"):delete_records(6) and store:close())
    assert(os.execute("rm '" .. path .. "'/t-0/0*"))
    assert.equal(6, support.open(path):topic("t"):append("k", "v"))
  end)
end)
