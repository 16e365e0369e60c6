-- Shared tables that open from state_dir while the cluster does not answer.
local contents = require("state").contents
local disk = require "disk"
local kafka_core = require "sediment.kafka.core"
local real = require "kafka.real"
local sediment = require "sediment"
local support = require "support"

describe("an offline table", function()
  local CONFIG = { cleanup_policy = "compact", delete_retention_ms = 600000 }
  local cluster_id = kafka_core.cluster_id
  local dir, admin, topic, name, now

  local function open_store(options)
    options = options or {}
    options.state_dir, options.clock = dir, function() return now end
    return real.open(options)
  end

  local function open(store, options)
    options = options or {}
    options.shared, options.offline = true, true
    return store:table(name, options)
  end

  local function catch_up(state)
    assert(real.await(60, function() return state:update() end))
    return state
  end

  local function online(store, options)
    return catch_up(assert(real.await(60, function() return open(store, options) end)))
  end

  local function save(options)
    local store = open_store()
    online(store, options)
    assert(store:close())
  end

  local function offline_store(options)
    real.stand_still()
    options = options or {}
    options.timeout_ms = 1000
    return open_store(options)
  end

  local function file(suffix)
    for _, each in ipairs(disk.list(dir, "sediment.table-")) do
      if each:sub(-#suffix) == suffix then return dir .. "/" .. each end
    end
  end

  local function overwrite(path, at, text)
    local f = assert(io.open(path, "r+b"))
    assert(f:seek("set", at) and f:write(text) and f:close())
  end

  -- Runs a process that is killed after `program`, or when it applies the key "fatal".
  local function crash(program)
    local output = support.launch(dir .. "crash.lua", [[
      local function clock() return tonumber(arg[4]) end
      local store = assert(require("sediment").open(arg[1], { state_dir = arg[2], clock = clock }))
      local methods = debug.getregistry()["sediment.map"].__index
      local apply = methods.apply
      function methods.apply(map, wait, build, p, offset, key, ...)
        if key == "fatal" then os.exit(9) end
        return apply(map, wait, build, p, offset, key, ...)
      end
      local state
      repeat state = store:table(arg[3], { shared = true, offline = true }) until state
      repeat until state:update()
      ]] .. (program or "") .. " os.exit(9)", real.PATH, dir, name, ("%.0f"):format(now)):read "*a"
    assert.matches("status 9", output)
  end

  before_each(function()
    now, dir, name = os.time() * 1000, support.path(), real.fresh()
    admin = real.open { timeout_ms = 60000 }
    topic = assert(admin:topic(name, CONFIG))
    assert(topic:append_batch { { key = "a", value = "1" }, { key = "b", value = "1" } })
  end)
  after_each(function()
    kafka_core.cluster_id = cluster_id
    real.go_on()
    real.close_all()
    support.cleanup()
  end)

  it("serves its file, reports its age, and catches up later", function()
    local store = open_store { timeout_ms = 60000 }
    assert(online(store, { ordered = true }):put("c", "1", { ttl = "5s" }))
    assert(store:close())
    assert(topic:append("a", "2"))
    now = now + 3000
    local heard = {}
    local state = assert(open(offline_store(), {
      ordered = true, on_change = function(key, value) heard[key] = value end,
    }))
    assert.same({ a = "1", b = "1", c = "1" }, heard)
    assert.same({ "a=1 b=1 c=1", 3, 2000 }, { contents(state), state:count(), state:ttl "c" })
    assert.same({ "1", 1 }, { state:get "b", (select(2, state:entry "b")) })
    assert.equal("b", (state:range { from = "b" }()))
    assert.same({ true, 3000 }, { state:stats().offline, state:stats().age_ms })
    now = now + 2000
    assert.is_nil(state:get "c")
    for _, code in ipairs { select(3, state:update()), (select(3, state:wait(0))) } do
      assert.is_true(code == "timeout" or code == "unavailable", code)
    end
    real.go_on()
    catch_up(state)
    assert.same({ "2", "2" }, { state:get "a", heard.a })
    assert.same({ false, 0 }, { state:stats().offline, state:stats().age_ms })
  end)

  it("changes nothing for a program that does not ask for it", function()
    local store = open_store { timeout_ms = 60000 }
    assert(store:table(name, { shared = true }))
    assert(store:close())
    real.stand_still()
    assert.is_nil((sediment.open(real.PATH, { state_dir = dir, timeout_ms = 200 })))
    store = offline_store { offline = true }
    assert.is_nil((store:table(name, { shared = true })))
    assert.equal("a=1 b=1", contents(assert(open(store))))
    assert.matches("without the ordered option", (select(2, open(store, { ordered = true }))))
  end)

  it("fails without a complete file", function()
    assert(topic:append("fatal", "1"))
    crash()
    local state, message = open(offline_store { offline = true })
    assert.is_nil(state)
    assert.matches("offline: state_dir has no saved file", message)
  end)

  it("keeps the previous state through an interrupted rebuild", function()
    save()
    assert(topic:append("a", "2"))
    save()
    assert(topic:append("b", nil) and topic:append("fatal", "1"))
    now = now + 600000
    crash()
    local state = assert(open(offline_store()))
    assert.same({ "a=2 b=1", 600000 }, { contents(state), state:stats().age_ms })
    local strict = { state_dir = dir, timeout_ms = 200, offline = false }
    assert.is_nil((sediment.open(real.PATH, strict)))
    real.go_on()
    assert.equal("a=2 fatal=1", contents(catch_up(state)))
    assert.is_nil(file ".previous")
  end)

  it("serves the durable copy after a power failure, and never a corrupt file", function()
    crash [[assert(state:put("a", "2"))]]
    now = now + 60000
    crash [[assert(state:put("a", "3"))]]
    overwrite(dir .. "/sediment.control", 16, "an earlier boot.")
    overwrite(file ".shared", 16, "an earlier boot.")
    now = now + 1000
    local reader = assert(open(offline_store { readonly = true }))
    local state = assert(open(offline_store()))
    assert.same({ "a=2 b=1", "a=2 b=1" }, { contents(state), contents(reader) })
    assert.same({ 1000, 1000 }, { state:stats().age_ms, state:stats().durable_age_ms })
    overwrite(file ".saved", 50, "corrupt")
    assert.matches("cannot open the table .* offline", (select(2, open(offline_store()))))
    real.go_on()
    catch_up(state)
    assert.same({ "a=3 b=1", "a=3 b=1" }, { contents(state), contents(reader) })
  end)

  it("is current in a read-only process once the cluster is back", function()
    save()
    assert(topic:append("a", "2"))
    now = now + 5000
    local state = assert(open(offline_store { readonly = true }))
    assert.same({ "a=1 b=1", 5000 }, { contents(state), state:stats().age_ms })
    assert.is_nil(state:stats().note)
    real.go_on()
    now = now + 500000
    assert.equal("a=2 b=1", contents(catch_up(state)))
    assert.is_true(state:stats().age_ms < 500000)
  end)

  it("follows a topic that was recreated with more partitions", function()
    save()
    assert(admin:delete_topic(name))
    topic = assert(admin:topic(name, { partitions = 3 }))
    for p = 0, 2 do assert(topic:append("k" .. p, "2", { partition = p })) end
    local state = assert(open(offline_store()))
    assert.equal("a=1 b=1", contents(state))
    real.go_on()
    assert.equal("k0=2 k1=2 k2=2", contents(catch_up(state)))
    assert.equal("k0=2 k1=2 k2=2", contents(assert(open(offline_store()))))
  end)

  it("moves to another cluster that answers at its address", function()
    function kafka_core.cluster_id() return "old" end
    save()
    kafka_core.cluster_id = cluster_id
    assert(topic:append("a", nil))
    local seen = {}
    local state = assert(open(offline_store(), {
      on_change = function(key, value) seen[key] = value end,
    }))
    assert.equal("a=1 b=1", contents(state))
    real.go_on()
    assert.same({ "b=1", { b = "1" } }, { contents(catch_up(state)), seen })
    assert.equal("b=1", contents(assert(open(offline_store()))))
    assert.equal(2, #support.open(dir, { readonly = true }):topics())
  end)

  it("reports a topic that the cluster does not have", function()
    save()
    local state = online(open_store())
    assert(admin:delete_topic(name))
    assert(real.await(60, function() return select(3, state:update()) == "unknown_topic" end))
    assert.equal("a=1 b=1", contents(state))
    assert(real.await(60, function() return select(3, open(open_store())) == "unknown_topic" end))
  end)

  it("needs the shared option, and is ignored by a local store", function()
    assert.matches("offline requires the shared option",
      support.raised(admin.table, admin, name, { offline = true }))
    local store = support.open(dir, { offline = true })
    assert(assert(store:topic(name, {})):append("a", "1"))
    local state = assert(open(store))
    assert.same({ "a=1" }, { contents(state), state:stats().age_ms })
  end)
end)
