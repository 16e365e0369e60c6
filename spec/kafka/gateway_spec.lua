-- examples/nginx/gateway, started as a user starts it. spec/kafka/nginx runs this.
local Edge = require "kafka.edge_server"
local disk = require "disk"
local real = require "kafka.real"
local relay = require "kafka.relay"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local KEYS = 3000

-- The spec edits a copy of the example, whose topics have names of their own.
local COPY = [[root=$PWD; cd '%s' && mkdir examples && cp -R "$root/examples/nginx" examples &&
  for name in Makefile build lua tools; do ln -s "$root/$name" .; done &&
  sed -i -E 's/"(api-keys|plans)"/"%s-\1"/g' examples/nginx/gateway*.lua]]

describe("the gateway example", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local directory, nginx, link, keys, plans

  local function request(url, key)
    local command = "%s -w '%%{http_code}' -H 'X-Api-Key: %s' http://nginx%s"
    local output = scripts.shell(command:format(nginx:curl(), key or "", url))
    return tonumber(output:sub(-3)), tonumber(output:match "may send (%d+)" or "")
  end

  local function limit_of(key) return (select(2, request("/", key))) end

  local function await_in_service(what, is_reached)
    Edge.await(what, function()
      assert.same({ 200, 200 }, { request "/ready", (request("/", "k" .. KEYS)) }, nginx:log())
      return is_reached(), nginx:log()
    end)
  end

  local function await_status(key, status)
    Edge.await(key .. " gets " .. status, function()
      return request("/", key) == status, nginx:log()
    end)
  end

  local function await_log(text)
    await_in_service(text, function() return nginx:log():find(text, 1, true) end)
  end

  local function edit(old, new)
    local path = directory .. "examples/nginx/gateway_views.lua"
    local text, count = disk.read(path):gsub(old, new)
    assert.equal(1, count)
    disk.write(path, text)
  end

  local function deploy(old, new)
    edit(old, new)
    nginx:reload()
  end

  local function start() nginx:start("gateway", directory, link.path) end

  before_each(function()
    local cluster, name, records = real.open(), real.fresh(), {}
    directory, link = support.foreign(), relay.start()
    assert.equal(0, disk.run(COPY:format(directory, name)))
    keys = assert(cluster:topic(name .. "-api-keys", { cleanup_policy = "compact" }))
    plans = assert(cluster:topic(name .. "-plans", { cleanup_policy = "compact" }))
    for i = 1, KEYS do records[i] = { key = "k" .. i, value = '{"owner":"ana","plan":"basic"}' } end
    assert(keys:append_batch(records) and plans:append("basic", '{"per_minute":10}'))
    nginx = Edge.new(directory, "server")
  end)
  after_each(function()
    nginx:stop()
    relay.close_all()
    real.close_all()
    support.cleanup()
  end)

  it("is ready once loaded, and serves through edits and an outage, but not a typo", function()
    link:cut_at(relay.FETCH)
    start()
    Edge.await("the job runs", function() return nginx:log():find "has not been built" end)
    for _ = 1, 20 do assert.same({ 503, 503 }, { request "/ready", (request("/", "k1")) }) end
    link:restore()
    assert(real.await(300, function() return request "/ready" == 200 end), nginx:log())
    assert.same({ 600, 600 }, { limit_of("k" .. KEYS), limit_of "k999" })
    assert.same({ 401, 401 }, { request("/", "unknown"), (request "/") })

    deploy("%* 60", "* 120")
    await_in_service("the edit applies", function() return limit_of "k999" == 1200 end)

    deploy("per_minute", "per_minuet")
    await_status("k999", 503) -- It is the last key that a rebuild visits.
    assert(keys:append("k1", nil))
    await_status("k1", 401)
    assert.equal(200, (request "/ready"))
    deploy("per_minuet", "per_minute")
    await_status("k999", 200)
    assert.equal(1200, limit_of "k2")

    edit("per_minute", "per minute")
    assert(real.run("kill -HUP " .. nginx:master()))
    await_log "init_by_lua error"
    assert(keys:append("k4", nil))
    await_in_service("k4 is revoked", function() return request("/", "k4") == 401 end)

    deploy("per minute", "per_minute")
    assert(plans:append("basic", '{"per_minute":20}'))
    await_in_service("the plan applies", function() return limit_of "k999" == 2400 end)

    link:cut()
    nginx:stop()
    start()
    await_in_service("it restarts", function() return limit_of "k2" == 2400 end)
  end)
end)
