-- What looks like a cluster's address, and is none that sediment.open takes for one, does not become a folder.
local sediment = require "sediment"
local address = require "sediment.base.address"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local WORDS = {
  ["127.0.0.1:9092"] = "kafka://127.0.0.1:9092", ["localhost:9092"] = "kafka://localhost:9092", ["kafka:9092"] = "kafka://kafka:9092",
  ["a:1,b:2"] = "kafka://a:1,b:2", ["a,b:2"] = "kafka://a,b:2", ["a:1/"] = "kafka://a:1/", ["[::1]:9092"] = "kafka://[::1]:9092",
  ["kafka:broker:9092"] = "kafka://broker:9092", ["kafka:/broker:9092"] = "kafka://broker:9092", ["kafka:broker"] = "kafka://broker",
  ["KAFKA://broker:1"] = "kafka://broker:1", ["xxx://broker:9092"] = "kafka://broker:9092", ["http://broker/a"] = "kafka://host:port",
  ["ssl+kafka://b:1"] = "kafka://b:1", ["file:///var/lib/shop"] = "kafka://host:port",
}
local FOLDERS = { "prices", "./a:1", "/var/a:1", "a:1/b", "log:20261201", "a:0", "a:1:2", "a b:1", "C:", ":1", "a,b", "kafka", "" }

describe("an address that is not written as one", function()
  local directory

  before_each(function() directory = support.foreign():gsub("/$", "") end)
  after_each(support.cleanup)

  local function is_refused(message, path, cluster)
    assert.matches(("'%s' looks like an address"):format(path), message, 1, true)
    assert.matches(("write '%s' for a cluster or './%s'"):format(cluster, path), message, 1, true)
  end

  it("is told, with what to write", function()
    for path, cluster in pairs(WORDS) do is_refused(assert(address.wrong(path), path), path, cluster) end
    for _, path in ipairs(FOLDERS) do assert.is_nil(address.wrong(path), path) end
    for _, path in ipairs { "kafka://a", "kafka://a:1,b/", "kafka://a:1, b:2", 7, false } do assert.is_nil((address.wrong(path))) end
  end)

  it("is raised by sediment.open, and nothing is made", function()
    for path, cluster in pairs(WORDS) do
      local ok, message = pcall(sediment.open, path)
      assert.is_false(ok)
      assert.matches("^bad argument #1 to 'open' %(path: ", message:gsub("^%S+:%d+: ", ""))
      is_refused(message, path, cluster)
      assert.is_false(disk.exists(path))
    end
  end)

  it("is refused with kafka:// as well, when it names no brokers", function()
    for _, path in ipairs { "kafka://", "kafka://a:0", "kafka://a:65536", "kafka://a,", "kafka://a b", "kafka:///a" } do
      local expected = ("kafka://host:port[,host:port...] expected, got '%s'"):format(path)
      assert.equal(expected, address.wrong(path))
      assert.same({ "", "sediment topics: " .. expected .. "\n", 2 }, { scripts.sediment(directory, "topics", "--store", path) })
    end
  end)

  it("is refused with a login in it, which no message shows", function()
    for _, path in ipairs { "kafka://bob:geheim@a:1", "kafka://geheim@a" } do
      local wrong = address.wrong(path)
      assert.matches('without credentials: pass them in options = { ["sasl.username"] = ..., ["sasl.password"] = ... }', wrong, 1, true)
      assert.is_nil(wrong:find "geheim")
    end
  end)

  it("may be a folder's name, where the folder is there", function()
    disk.run(("mkdir '%s/a:1'"):format(directory))
    disk.write(directory .. "/open.lua", "print(require 'sediment'.open('a:1', { background = false }):close())")
    assert.same({ "true\n", 0 }, { scripts.run(directory, directory .. "/open.lua") })
    assert.same({ "", "", 0 }, { scripts.sediment(directory, "topics", "--store", "a:1") })
    assert.same({ "", "", 0 }, { scripts.sediment(directory, "topics", "--store", "./a:1") })
  end)

  it("is refused by the command, wherever a store is named", function()
    disk.write(directory .. "/topics.lua", "return { t = {} }")
    disk.write(directory .. "/s.lua", "return { topics = { 't' }, on_record = print }")
    local store = support.open(directory .. "/here")
    store:topic("t", {}):append("k", "v")
    store:close()
    local commands = {
      { "topics", "--store", "a:1" }, { "cat", "t", "--store", "a:1" }, { "run", "s.lua", "--store", "a:1" },
      { "apply", "topics.lua", "--store", "a:1" }, { "apply", "topics.lua", "--dry-run", "--store", "a:1" },
      { "groups", "--store", "a:1" }, { "verify", "--store", "a:1" }, { "maintain", "--store", "a:1" }, { "policy", "--store", "a:1" },
      { "copy", "here", "t", "a:1" }, { "copy", "a:1", "t", "here" }, { "backup", "a:1", "--store", "here" },
    }
    for _, words in ipairs(commands) do
      local said, complaint, status = scripts.sediment(directory, (table.unpack or unpack)(words))
      assert.same({ "", 2 }, { said, status }, table.concat(words, " ") .. ": " .. complaint)
      assert.matches("^sediment " .. words[1] .. ": ", complaint)
      assert.is_nil(complaint:find("bad argument", 1, true), complaint)
      is_refused(complaint, "a:1", "kafka://a:1")
      assert.is_false(disk.exists(directory .. "/a:1"))
    end
    local env = "&& export SEDIMENT_STORE=a:1 && exec"
    local said = scripts.shell(scripts.sediment_command(directory, "topics"):gsub("&& exec", env) .. " 2>&1")
    is_refused(said, "a:1", "kafka://a:1")
  end)

  it("is refused for a backup too, when it is a cluster", function()
    support.open(directory .. "/here"):close()
    local said, complaint, status = scripts.sediment(directory, "backup", "kafka://127.0.0.1:1", "--store", "here")
    assert.same({ "", 2 }, { said, status })
    assert.equal("sediment backup: a backup needs a local directory; `sediment copy` copies topics to a cluster\n", complaint)
  end)
end)
