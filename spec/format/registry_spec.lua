-- The format registry, against spec/registry/mock.py.
local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

if not pcall(require, "sediment.registry.http") then return pending "needs libcurl" end

describe("the format registry", function()
  local SCHEMA = [[{\"type\":\"record\",\"name\":\"R\",]]
    .. [[\"fields\":[{\"name\":\"n\",\"type\":\"long\"}]}]]
  local AVRO = { key_format = "registry", format = "registry", topics = { "t" } }
  local directory, store, topic, server, pid, url

  local function sediment(name, ...)
    return scripts.sediment(directory, name, "--store=store", ...)
  end

  local function framed(id, n) return string.char(0, 0, 0, 0, id, 2 * n) end

  -- Schema 1 is always there, 2 has the status, and 3 is unknown.
  local function serve(status)
    local found = ("%q"):format('{"schema":"' .. SCHEMA .. '"}')
    disk.write(directory .. "/routes.json", ([[{"/schemas/ids/1": {"body": %s},
      "/schemas/ids/2": {"body": %s, "status": %d},
      "/schemas/ids/3": {"body": "{\"error_code\":40403}", "status": 404}}]])
      :format(found, found, status))
  end

  before_each(function()
    directory, store = commands.begin()
    topic = assert(store:topic("t", { cleanup_policy = "compact" }))
    serve(503)
    local command = "exec python3 '%s/spec/registry/mock.py' '%s'"
    server = assert(io.popen(command:format(scripts.root, directory)))
    url, pid = server:read():match "(%d+) (%d+)"
    url = "http://127.0.0.1:" .. url
    assert(topic:append(framed(1, 1), framed(1, 10)))
    assert(topic:append(framed(2, 1), framed(2, 20)))
    store = support.open(directory .. "/store", { registry = { url = url, timeout_ms = 2000 } })
    disk.write(directory .. "/hasty", "schema.registry.http.read.timeout.ms=2000\n")
    topic = assert(store:topic "t")
  end)

  after_each(function()
    os.execute("kill " .. pid)
    server:close()
    support.cleanup()
  end)

  it("lets a table resume after an outage, and then read offline", function()
    serve(200)
    local options = { key_format = "registry", format = "registry" }
    assert.equal(20, store:table("t", options):get(1).n)
    local other = assert(store:topic("u", {}))
    assert(other:append(framed(1, 1), framed(1, 10)))
    local offline = assert(support.open(directory .. "/store"):table("u", options))
    assert(other:append(framed(1, 1), framed(4, 30)))
    assert.equal("unavailable", select(3, offline:update()))
    assert.same({ 1, 10 }, { offline:offset(), offline:get(1).n })
    disk.write(directory .. "/routes.json",
      (disk.read(directory .. "/routes.json"):gsub("ids/2", "ids/4")))
    assert.equal(30, store:table("u", options):get(1).n)
    assert(offline:update())
    assert.equal(30, offline:get(1).n)
  end)

  it("keeps a consumer's position during an outage", function()
    local consumer = assert(store:consumer(AVRO))
    assert.equal(10, consumer:poll()[1].value.n)
    assert.equal("unavailable", select(3, consumer:poll()))
    assert.equal(1, consumer:position "t")
    serve(200)
    assert.equal(20, consumer:poll()[1].value.n)
    assert(topic:append(framed(1, 1), framed(3, 1)))
    assert.equal("invalid_record", select(3, consumer:poll()))
  end)

  it("makes a dead letter for an unknown id, but none for an outage", function()
    assert(topic:append(framed(1, 2), framed(3, 1)) and topic:append(framed(1, 3), framed(3, 1)))
    commands.write [[return { topics = { "t" }, key_format = "registry", format = "registry",
      dead_letter = "dead", on_record = function(r) print(r.key, r.value.n) end }]]
    local output, errors, status = commands.run("-q", "--registry", url, "--command-config=hasty")
    assert.same({ "1\t10\n", 1, 1 }, { output, status, commands.committed() }, errors)
    assert.equal(0, store:topic "dead":latest())
    serve(200)
    assert.equal("1\t20\n", (support.succeeded(commands.run("-q", "--registry", url))))
    assert.equal(2, store:topic "dead":latest())
    assert.equal(framed(3, 1), support.collect(store:topic "dead":records())[1].value)
  end)

  it("works in commands, and erase fails rather than miss a spelling", function()
    local keys = "--key-format=registry"
    serve(404)
    assert.equal(1, select(3, sediment("erase", "t", "1", keys, "--registry", url)))
    serve(200)
    assert.equal('{"n":20}\n',
      (sediment("get", "t", "1", keys, "--value-format=registry", "--registry", url)))
    assert.matches("^2 values erased",
      (support.succeeded(sediment("erase", "t", "1", keys, "--registry", url))))
  end)
end)
