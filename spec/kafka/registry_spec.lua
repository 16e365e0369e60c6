-- A cluster saves its schemas in state_dir.
local disk = require "disk"
local real = require "kafka.real"
local registry = require "sediment.registry"
local scripts = require "scripts"

if not pcall(require, "sediment.registry.http") then return pending "needs libcurl" end

describe("the schema registry of a cluster", function()
  local FRAMED = "\0\0\0\0\1\2"
  local dir, pipe, pid, options

  before_each(function()
    dir = scripts.directory()
    disk.write(dir .. "/routes.json",
      [[{"/schemas/ids/1": {"body": "{\"schema\":\"\\\"int\\\"\"}"}}]])
    local command = ("exec python3 '%s/spec/registry/mock.py' '%s'"):format(scripts.root, dir)
    pipe = assert(io.popen(command))
    local port
    port, pid = pipe:read():match "(%d+) (%d+)"
    options = { url = "http://127.0.0.1:" .. port }
  end)

  after_each(function()
    os.execute("kill " .. pid)
    pipe:close()
    real.close_all()
    scripts.remove(dir)
  end)

  local function decode(store)
    local codec, at, code = registry.of(store):codec(FRAMED)
    return codec and codec:decode(FRAMED, at) or code
  end

  it("keeps schemas in memory without state_dir", function()
    local store = real.open { registry = options }
    assert(registry.of(store):fetch(FRAMED))
    assert.equal(1, decode(store))
    assert.equal("not_found", decode(real.open {}))
  end)

  it("saves them under a scheduler, for a later start without the registry", function()
    local uv = require("hosts.loops").load_luv()
    if not uv then return pending "needs luv" end
    local store = real.open { registry = options, state_dir = dir .. "/state", scheduler = "luv" }
    local schemas, results = registry.of(store), nil
    coroutine.wrap(function() results = { pcall(schemas.fetch, schemas, FRAMED) } end)()
    while not results do uv.run "once" end
    assert(store:close())
    uv.run()
    assert.same({ true, true }, results)
    assert.equal(1, decode(real.open { state_dir = dir .. "/state", readonly = true }))
  end)
end)
