local commands = require "commands"
local scripts = require "scripts"
local support = require "support"
local times = require "sediment.base.times"

describe("the command's input", function()
  local directory, store
  before_each(function() directory, store = commands.begin() end)
  after_each(function() support.cleanup() end)

  local function apply(source)
    commands.write(source)
    return select(2, scripts.sediment(directory, "apply", "s.lua", "--store", "store"))
  end

  local function cat(from)
    local out, err = scripts.sediment(directory, "cat", "t", "--store", "store", "--from", from)
    return select(2, out:gsub("\n", "")), err
  end

  it("may be a topics file for a cluster", function()
    local err, status = apply [[return { t = { replication_factor = 3, min_insync_replicas = 2,
      ["local.retention.ms"] = "1h", retention_ms = "1 day" } }]]
    assert.same({ 0, 3 }, { status, select(2, err:gsub("only to a Kafka cluster", "")) })
    assert.equal(86400000, store:topic("t"):config()["retention.ms"])
    assert.matches("not a number of replicas", (apply "return { t = { replication = 0 } }"))
  end)

  it("may set tiering configs once the store has a remote tier", function()
    local file = 'return { t = { remote_storage_enable = true, local_retention_ms = "1h" } }'
    assert.matches("remote.storage.enable is ignored; .* remote.storage.url", (apply(file)))
    assert.equal(-2, store:topic("t"):config()["local.retention.ms"])
    local url = "remote.storage.url=file://" .. directory .. "/tier"
    support.succeeded(scripts.sediment(directory, "defaults", "--store=store", "--set", url))
    assert.same({ "", 0 }, { apply(file) })
    assert.equal(3600000, store:topic("t"):config()["local.retention.ms"])
  end)

  it("may spell --from in any usual way", function()
    local topic = store:topic("t", { message_timestamp_after_max_ms = "forever" })
    for _, age in ipairs { 7200, 0 } do
      assert(topic:append("k", "v", { timestamp = (os.time() - age) * 1000 }))
    end
    for from, count in pairs { beginning = 2, END = 0, ["1h30m"] = 1, ["1 Week ago"] = 2,
      [" 1 "] = 1, ["2020-01-01 12:00 utc"] = 2, ["2020-01-01t12:00+02"] = 2 } do
      assert.same({ count, "" }, { cat(from) }, from)
    end
    assert.matches("minutes or months", (select(2, cat "1M")))
  end)

  it("draws a warning when it looks like seconds", function()
    assert.matches('"604800s"', (apply "return { t = { retention_ms = 604800 } }"))
    assert.equal("", (apply "return { t = { retention_ms = 604800000, segment_ms = '3600ms' } }"))
    assert.matches("write @1700000000000", (select(2, cat "@1700000000")))
    assert.matches("is an offset", (select(2, cat(tostring(os.time())))))
    store:topic("t"):append("k", "v", { timestamp = times.exact(1700000000) })
    assert.matches("looks like seconds", (select(2, cat "0")))
  end)

  it("draws the same warning from every option", function()
    assert(apply "return { t = {} }")
    commands.write(commands.COUNT)
    for _, words in ipairs { { "cat", "t", "--from" }, { "cat", "t", "--to" },
      { "dump", "t", "--at" }, { "run", "s.lua", "--from" }, { "groups", "g", "-tt", "--seek" } } do
      local function stderr(time)
        local line = { directory, words[1], "--store", "store", words[2], words[3], words[4] }
        line[#line + 1] = time
        return (select(2, scripts.sediment((table.unpack or unpack)(line))))
      end
      assert.matches("is in seconds.*write @1700000000000", stderr "@1700000000")
      assert.matches("write @%d+000 %(milliseconds%)", stderr(tostring(os.time())))
      assert.matches("write a date as", stderr "@202403050000")
      assert.not_matches("warning", stderr "1970-01-05")
      assert.not_matches("in seconds, but", stderr "1970-01-20")
    end
    local _, stderr =
      scripts.sediment(directory, "explain", "t", "--store=store", "--set=retention.ms=604800")
    assert.matches('"604800s"', stderr)
  end)

  it("has pasted characters named", function()
    assert.matches(":2: .*no%-break space", (apply "return {\n\194\160 t = {} }"))
    assert.matches("typographic quotes", (apply "return { t = { retention_ms = “7 days” } }"))
  end)

  it("draws a warning for a unit in a client config", function()
    commands.write("socket.timeout.ms=30s\nnot a setting", "client")
    local _, err = scripts.sediment(directory, "topics", "--store", "kafka://unused.invalid",
      "--command-config", "client")
    assert.matches("client:1: 'socket.timeout.ms' is read as 30 milliseconds.*client:2: ", err)
  end)
end)
