local disk = require "disk"
local sandbox = require "deployment.sandbox"
local support = require "support"

local OTHER_WRITER = [[
local store, _, code = open()
local topic
if store then topic, _, code = store:topic "t" end
print(topic and topic:append("k", "other", { sync = true }) and "appended" or code or "failed")
]]

describe("an open store", function()
  local box, store, topic
  before_each(function()
    box = sandbox.new()
    store = support.open(box.path)
    topic = store:topic("t", { index_interval_bytes = 1 })
    topic:append("k", "closed")
    topic:roll()
    topic:append("k", "active", { sync = true })
  end)
  after_each(support.cleanup)

  local ACTIVE = "store/t-0/" .. disk.log(1)

  local function reopened(path)
    store:close()
    return support.words(assert(support.open(path or box.path):topic "t"):records())
  end

  it("follows its directory, and leaves a replacement alone", function()
    assert(store:backup(box.directory .. "/copy"))
    box:sh "mv store aside; mv copy store"
    local restored = disk.fingerprint(box.path)
    assert(topic:roll() and topic:append("k", "later") and store:topic("u", {}))
    assert(store:close())
    assert.equal(restored, disk.fingerprint(box.path))
    assert.equal("k=closed k=active k=later", reopened(box.directory .. "/aside"))
  end)

  it("does not write into a replaced partition directory", function()
    box:sh "mv store/t-0 aside; cp -a aside store/t-0"
    local restored = disk.fingerprint(box.path .. "/t-0")
    assert.is_nil((topic:roll()))
    assert.equal("io", select(3, topic:flush()))
    assert.equal("locked", box:lua(OTHER_WRITER))
    store:maintain { now = support.now * 2 }
    store:close()
    assert.equal(restored, disk.fingerprint(box.path .. "/t-0"))
  end)

  for _, damage in ipairs { "rm " .. ACTIVE, "truncate -s 9 " .. ACTIVE, "rm -r store" } do
    for name, write in pairs {
      flush = function() return topic:flush() end,
      roll = function() return topic:roll() end,
      batch = function() return topic:append_batch { { value = "v" } } end,
    } do
      it(("fails the next %s, and appends after it, after %s"):format(name, damage), function()
        box:sh(damage)
        assert.equal("io", select(3, write()))
        assert.equal("io", select(3, topic:append("k", "v")))
      end)
    end
  end

  for _, file in ipairs { "sediment.lock", "sediment.control", "t-0/sediment.control" } do
    for _, damage in ipairs { "rm FILE", "cp FILE copy; mv copy FILE" } do
      damage = damage:gsub("FILE", "store/" .. file)
      it("keeps a second writer out after " .. damage, function()
        topic:append("k", "buffered")
        box:sh(damage)
        assert.equal("locked", box:lua(OTHER_WRITER))
        assert(topic:flush() and topic:append("k", "later"))
        assert.equal("closed active buffered later",
          box:lua "print(values(open { readonly = true }:topic 't'))")
        assert.equal("k=closed k=active k=buffered k=later", reopened())
      end)
    end
  end

  for _, size in ipairs { 0, 100, 4096, 4168, 65536 } do
    it("survives the truncation of a partition's control file to " .. size, function()
      topic:append("k", "buffered")
      box:sh("truncate -s " .. size .. " store/t-0/sediment.control")
      assert.equal("corrupt", select(3, topic:append("k", "v")))
      assert.equal("corrupt", select(3, topic:flush()))
      assert.equal("locked", box:lua(OTHER_WRITER))
      assert.equal("k=closed k=active" .. (size == 65536 and " k=buffered" or ""), reopened())
      assert(support.open(box.path):topic "t":append("k", "v") > 2, "an offset was reused")
    end)
  end

  it("survives the truncation of the root control file", function()
    topic:append("k", "buffered")
    box:sh "truncate -s 0 store/sediment.control"
    assert.equal("corrupt", select(3, topic:append("k", "v")))
    assert.equal("locked", box:lua(OTHER_WRITER))
    assert.equal("k=closed k=active k=buffered", reopened())
  end)

  for _, file in ipairs { "sediment.topics", "t-0/sediment.state", "t-0/partition.metadata" } do
    for _, damage in ipairs { "rm store/" .. file, "truncate -s 9 store/" .. file } do
      it("restores the file at the next flush after " .. damage, function()
        box:sh(damage)
        assert(topic:flush())
        assert(#disk.read(box.path .. "/" .. file) > 9)
        assert.equal("appended", box:lua(OTHER_WRITER))
        assert.same({}, store:verify().problems)
        assert.equal("k=closed k=active k=other", reopened())
      end)
    end
  end

  it("rejects a partition directory that belongs to another topic", function()
    assert(store:topic("u", {}))
    box:sh "cp store/u-0/partition.metadata store/t-0"
    assert.equal("exists", box:lua(OTHER_WRITER))
  end)

  it("keeps deleted records deleted when their checkpoint is removed", function()
    topic:append("k", "kept")
    topic:delete_records(2)
    box:sh "rm store/log-start-offset-checkpoint"
    assert.equal("k=kept", reopened())
  end)

  it("does not skip a removed segment silently", function()
    topic:roll()
    topic:append("k", "last")
    box:sh("rm " .. ACTIVE)
    assert.equal("false", box:lua "print((pcall(values, open():topic 't')))")
    assert.is_false((pcall(function() support.words(topic:records()) end)))
  end)

  it("reports a removed first segment to readers", function()
    box:sh("rm store/t-0/" .. disk.log(0))
    assert.equal("io", box:lua "print(select(2, pcall(values, open():topic 't')).code)")
  end)

  it("does not expire a segment early when its time index is truncated", function()
    assert(topic:alter { retention_ms = "7d", segment_ms = "7d" })
    for _, days in ipairs { 0, 6 } do
      support.now = support.now + days * 86400000
      topic:append("k", "day" .. days, { sync = true })
    end
    topic:roll()
    box:sh("truncate -s 12 " .. ACTIVE:gsub("log$", "timeindex"))
    assert.equal("1", box:lua "now = now + 8 * 86400000 print(open():maintain().segments)")
    assert.equal("k=active k=day0 k=day6", reopened())
  end)

  it("receives no output of a daemon whose standard streams are closed", function()
    box:sh(sandbox.command [[
      local topic = open():topic "t"
      for _ = 1, 2 do
        topic:roll()
        topic:append("k", "daemon")
        io.stderr:write "NOISE"
        print "NOISE"
      end]] .. " <&- >&- 2>&-")
    assert.equal("", box:sh "grep -rl NOISE store")
    assert.equal("k=closed k=active k=daemon k=daemon", reopened())
  end)

  it("passes on a SIGBUS that is not its own", function()
    local program = sandbox.command "store = open() os.execute 'kill -BUS $PPID'"
    assert.matches("BUS$", box:sh("ulimit -c 0; " .. program .. "; kill -l $?"))
  end)
end)
