local sandbox = require "deployment.sandbox"
local sediment = require "sediment"
local support = require "support"

local as_root = sandbox.privileged and it or pending

-- Creates, replaces and deletes every kind of file, on a clock that advances from run to run.
local WORK = [[
local store = assert(open())
local topic = assert(store:topic("t", { cleanup_policy = "compact", segment_bytes = 300 }))
now = now + topic:latest() * 60000
for i = 1, 20 do assert(topic:append("k" .. i % 3, "v", { timestamp = -1 })) end
assert(store:delete_topic("scratch", { if_exists = true }))
assert(store:topic("scratch", { partitions = 2 }))
assert(store:policy("p", "return { key = function() end }"))
local consumer = assert(store:consumer { group = "g", topics = { "t" } })
assert(consumer:poll() and consumer:commit())
assert(assert(store:table("t", { snapshot = true })):snapshot())
assert(topic:compact { force = true })
now = now + 60000
local report = assert(store:maintain())
print(report.reason or topic:latest())
assert(store:close())
]]

local BACKUP = "print(open { readonly = true }:backup 'copy')"

describe("permissions", function()
  local box
  before_each(function() box = sandbox.new() end)
  after_each(support.cleanup)

  local function modes(path) return box:permissions(path, "%m") end

  as_root("of files that root creates are those of the store's directory", function()
    box:sh "install -d -o 61001 -g 61001 -m 750 store"
    assert.equal("20", box:lua(WORK, "umask 077;"))
    assert.equal("40", box:lua(WORK, sandbox.user(61001)))
    assert.equal("60", box:lua(WORK, "umask 000;"))
    assert.equal("640 61001:61001,750 61001:61001", box:permissions "store")
  end)

  as_root("let the users of one group take turns", function()
    box:sh "install -d -g 61000 -m 770 store"
    for turn = 1, 4 do
      assert.equal(tostring(20 * turn), box:lua(WORK, sandbox.user(61001 + turn % 2, 61000)))
      assert.equal("", box:sh "find store -name '*.deleted' -o ! -gid 61000")
    end
    assert.equal("660,770", modes "store")
  end)

  as_root("let a member retire another's segment without emptying its time index", function()
    box:sh "install -d -g 61000 -m 770 store"
    box:lua("t = open():topic('t', { retention_ms = '7d' }) "
      .. "t:append('k', 'v', { timestamp = 1 }) t:roll()")
    assert.equal("", box:lua("assert(open():topic 't':retain())", sandbox.user(61001, 61000)))
    assert.equal("12 1700000000", box:sh "stat -c '%s %Y' store/t-0/*.timeindex.deleted")
  end)

  as_root("for the store's group are not given to another group", function()
    box:sh "install -d -o 61001 -g 61000 -m 770 store"
    assert.equal("20", box:lua(WORK, sandbox.user(61001)))
    assert.equal("600 61001:61001,700 61001:61001", box:permissions "store/*")
  end)

  as_root("of a backup on a new volume are those of its source", function()
    box:sh "install -d -o 61001 -g 61001 -m 750 store; install -d -m 755 copy copy/lost+found"
    assert.equal("20", box:lua(WORK))
    assert.equal("true", box:lua(BACKUP, "umask 000;"))
    box:sh "rmdir copy/lost+found"
    assert.equal("640 61001:61001,750 61001:61001", box:permissions "copy")
  end)

  it("of a backup are private if the source's files are", function()
    assert.equal("20", box:lua(WORK))
    box:sh "chmod -R go= store; chmod 755 store"
    assert.equal("true", box:lua(BACKUP, "umask 000;"))
    assert.equal("600,700", modes "copy")
  end)

  it("of a backup are private if only a parent directory protects the source", function()
    box:sh "install -d -m 700 private; install -d -m 755 private/store; ln -s private/store"
    assert.equal("20", box:lua(WORK))
    assert.equal("true", box:lua(BACKUP))
    assert.equal("700", modes "copy -type d")
  end)

  as_root("in a sticky directory let the service replace root's files", function()
    box:sh "install -d -m 1777 store"
    for turn, user in ipairs { sandbox.user(61001), "", sandbox.user(61001) } do
      assert.equal(tostring(20 * turn), box:lua(WORK, user))
    end
  end)

  for umask, expected in pairs { ["000"] = "640,750", ["022"] = "640,750", ["077"] = "600,700" } do
    it("of a new store and its backup are private with the umask " .. umask, function()
      assert.equal("20", box:lua(WORK, "umask " .. umask .. ";"))
      assert.equal("true", box:lua(BACKUP, "umask 000;"))
      assert.same({ expected, expected }, { modes "store", modes "copy" })
    end)
  end

  it("of a new store let the group of a setgid parent write", function()
    box:sh "chmod g+s ."
    assert.equal("20", box:lua(WORK, "umask 000;"))
    assert.equal("2770,660", modes "store")
  end)

  for _, mode in ipairs { "'0750'", "'640'", "tonumber('750', 8)" } do
    it("of a new store follow mode = " .. mode .. ", and stay", function()
      box:lua("open { mode = " .. mode .. " }:close() open { mode = '0777' }", "umask 077;")
      assert.equal("20", box:lua(WORK))
      assert.equal("640,750", modes "store")
    end)
  end

  it("that are not octal, or lock the owner out, are rejected", function()
    for _, mode in ipairs { 750, 600, -1, "", "rwx", "0789", "0550", "4750", ("7"):rep(99) } do
      local message = support.raised(sediment.open, box.path, { mode = mode })
      assert.matches("mode: expected an octal string", message)
    end
    assert.equal("lua", box:sh "ls")
  end)

  it("leave no temporary entry after a crash", function()
    box:sh "mkdir -p store/sediment.new-1; touch store/sediment.new-2"
    support.open(box.path)
    assert.equal("", box:sh "find store -name 'sediment.new-*'")
  end)
end)
