-- Views are not ready before the mirrors of their inputs have loaded. spec/kafka/nginx runs this.
local Connector = require "changelog.connector"
local Target = require "sediment.mirror.target"
local disk = require "disk"
local mirror_status = require "sediment.admin.monitoring.mirror_status"
local real = require "kafka.real"
local relay = require "kafka.relay"
local sediment = require "sediment"
local server = require "nginx.server"
local support = require "support"
local workers = require "kafka.workers"

local ROWS, GROUP = 20, "sediment-mirror.status"
local SCRIPT = [[return { group = "counts", views = {
  counts = { from = "rows", sum = function(_, view) view:emit("all", 1) end },
} }]]
local INIT = [[
  local sediment, directory = require "resty.sediment", %q
  local store = assert(sediment.open(directory .. "store"))
  assert(store:kv "rows")
  assert(store:job(directory .. "counts.lua"))
  assert(sediment.mirror {
    source = %q, topic = %q, target = store, target_topic = "rows", changelog = %s,
  })]]

local function cases(changelog)
  local directory, store, name, link, mirror
  local open_target = Target.open

  local function start_mirror(timeout_ms)
    mirror = assert(sediment.mirror {
      source = link.path, source_options = { timeout_ms = timeout_ms }, topic = name,
      target = store, target_topic = "rows", changelog = changelog,
    })
  end

  local function fail_to_connect()
    link:cut()
    start_mirror(200)
    assert.is_nil(mirror:wait(100))
    mirror:close()
  end

  local function saved_state()
    local views = (store:group "counts" or {}).views
    if not views then return nil end
    local counts = assert(store:kv("counts", { format = "json" }))
    local is_ready = counts:ready() -- Reads raise until then.
    local row = is_ready and counts:get "all"
    return { is_ready and views.ready, views.complete, row and row.count or 0 }
  end

  local function after_run()
    local job = assert(store:job(directory .. "counts.lua"))
    assert(job:wait(120000, { rebuild = false }))
    job:run(200)
    assert(job:close())
    return saved_state()
  end

  local function await_ready(get_state)
    return real.await(120, function()
      local state = get_state()
      return state[1] and state
    end)
  end

  local function complete_ms()
    return mirror_status.decode(assert(store:group(GROUP)).offsets.rows[0].metadata).complete_ms
  end

  before_each(function()
    local cluster = select(2, workers.begin())
    directory, name, link = support.foreign(), real.fresh(), relay.start()
    store = assert(sediment.open(directory .. "store", { background = false }))
    local topic = assert(cluster:topic(name, { cleanup_policy = "compact", partitions = 2 }))
    local connector = Connector.new(topic)
    for id = 1, ROWS do connector:put("c", id, "ana") end
    disk.write(directory .. "counts.lua", SCRIPT)
  end)
  after_each(function()
    Target.open = open_target
    if mirror then mirror:close() end
    store:close()
    workers.finish()
    relay.close_all()
  end)

  it("has a status as soon as it has created its topic, also for the second time", function()
    local seen = {}
    function Target.open(...)
      local target = open_target(...)
      local group = require("sediment.local.groups").look(store)[GROUP]
      local commits = group and group.topics.rows
      seen[#seen + 1] = commits and mirror_status.decode(commits[0].metadata).complete_ms or "none"
      return target
    end
    start_mirror()
    assert(mirror:wait(120000) and complete_ms() > 0)
    assert(store:delete_topic "rows")
    assert(mirror:wait(120000) and complete_ms() > 0)
    assert.same({ 0, 0 }, seen)
  end)

  it("has not loaded a topic that the program has recreated", function()
    start_mirror()
    assert(mirror:wait(120000))
    assert(store:delete_topic "rows" and store:kv "rows" and mirror:close())
    assert.equal(0, complete_ms())
  end)

  it("holds the views before its first step, but not in a later outage", function()
    assert(store:kv "rows")
    start_mirror()
    assert.same({ false, false, 0 }, after_run())
    assert(mirror:wait(120000) and mirror:close())
    assert.same({ true, true, ROWS }, await_ready(after_run))
    fail_to_connect()
    start_mirror()
    assert.same({ true, true, ROWS }, after_run())
  end)

  it("holds the views if it has never reached the cluster, until it is retired", function()
    assert(store:kv "rows")
    fail_to_connect()
    assert.same({ false, false, 0 }, after_run())
    assert(store:delete_group(GROUP))
    assert.same({ true, true, 0 }, await_ready(after_run))
  end)

  it("holds the views of four workers that start while the cluster is down", function()
    if server.missing then return pending(server.missing) end
    link:cut()
    local init = INIT:format(directory, link.path, name, changelog and '"debezium"' or "nil")
    workers.serve { workers = 4, init_worker = init }
    assert(real.await(120, saved_state))
    workers.nginx:reload()
    assert.same({ false, false, 0 }, saved_state())
    link:restore()
    assert.same({ true, true, ROWS }, await_ready(saved_state))
  end)
end

describe("a record mirror of a view's input", function() cases(nil) end)
describe("a row mirror of a view's input", function() cases "debezium" end)
