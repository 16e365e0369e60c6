-- A transaction becomes visible in a cluster's table all at once.
local producers = require "kafka.producers"
local real = require "kafka.real"
local support = require "support"

local KINDS = { "in memory", "shared", "read-only" }
local PARTITIONS = 4

describe("a table on a cluster", function()
  local id, topic, store, name, children

  before_each(function()
    id, children = real.fresh "id", {}
    topic, store, name = real.topic_of({ cleanup_policy = "compact", partitions = PARTITIONS },
      { transactional_id = real.fresh "id" })
  end)

  after_each(function()
    for _, child in ipairs(children) do child:kill() end
    real.close_all()
    support.cleanup()
  end)

  local function open(kind, is_atomic, options)
    local dir = support.path()
    options = options or {}
    options.shared = kind ~= "in memory" or nil
    if kind == "read-only" then
      assert(real.open { state_dir = dir, atomic_tables = is_atomic }:table(name, options))
    end
    local reader =
      real.open { state_dir = dir, atomic_tables = is_atomic, readonly = kind == "read-only" }
    return assert(reader:table(name, options)), dir
  end

  local function set(tx, value)
    for p = 0, PARTITIONS - 1 do tx:append(topic, "k" .. p, value, { partition = p }) end
  end

  local function commit(value)
    local log_ends = {}
    for p = 0, PARTITIONS - 1 do log_ends[p] = assert(topic:latest(p)) end
    assert(real.await(60, function()
      return store:transaction(function(tx) set(tx, value) end)
    end))
    -- The markers follow the commit, and a table cannot open until they are written.
    for p = 0, PARTITIONS - 1 do assert(topic:wait(log_ends[p] + 1, 60000, p)) end
  end

  local function shown(state)
    local list = {}
    for p = 0, PARTITIONS - 1 do list[p + 1] = state:get("k" .. p) or "-" end
    return table.concat(list, " ")
  end

  local function await(state, expected)
    real.await(60, function() return state:update() and shown(state) == expected end)
    assert.equal(expected, shown(state))
  end

  local function spawn(body, ...)
    local child = producers.spawn(([[
      local store = assert(require("sediment").open(%q, { transactional_id = %q }))
      local topic = assert(store:topic(%q))
    ]]):format(real.PATH, id, name) .. body:format(...))
    children[#children + 1] = child
    return child
  end

  local function abort_open()
    assert(real.open { transactional_id = id }:transaction(function() end))
  end

  it("shows no part of a transaction that an open one splits, with atomic_tables", function()
    commit "1"
    local atomic, plain = {}, {}
    for i, kind in ipairs(KINDS) do
      local dir
      atomic[i], dir = open(kind, true)
      await(atomic[i], "1 1 1 1")
      plain[i] = assert(real.open { state_dir = dir, readonly = kind == "read-only" }
        :table(name, { shared = kind ~= "in memory" or nil }))
    end
    producers.leave_open(topic, name, id, 2)
    commit "2"
    for i in ipairs(KINDS) do
      await(plain[i], "2 2 1 2") -- It shares the state_dir.
      local message = real.fails("busy", atomic[i]:update())
      assert.matches("open transaction", message)
      assert.equal("1 1 1 1", shown(atomic[i]))
    end
    real.fails("busy", real.open { atomic_tables = true }:table(name))
    abort_open()
    for i in ipairs(KINDS) do
      await(atomic[i], "2 2 2 2")
      await(plain[i], "2 2 2 2")
    end
  end)

  it("is current beside an open transaction that hides nothing", function()
    commit "1"
    local state = open("in memory", true)
    await(state, "1 1 1 1")
    producers.leave_open(topic, name, id, 2)
    assert.same({ 0 }, { state:update() })
    assert.same({ 0 }, { state:wait(50) })
  end)

  it("shows whole transactions while they are being committed", function()
    commit "0"
    local states = {}
    for i, kind in ipairs(KINDS) do states[i] = open(kind, true) end
    spawn([[
      for n = 1, math.huge do
        assert(store:transaction(function(tx)
          for p = 0, %d do tx:append(topic, "k" .. p, tostring(n), { partition = p }) end
        end))
      end]], PARTITIONS - 1)
    for _, state in ipairs(states) do
      local last, changes = nil, 0
      assert(real.await(120, function()
        local done, message, code = state:update()
        assert(done or code == "busy", message)
        local text = shown(state)
        assert.matches("^(%S+) %1 %1 %1$", text)
        last, changes = text, changes + (text ~= last and 1 or 0)
        return changes >= 12
      end))
    end
  end)

  it("reads the partitions that were added before its cut", function()
    commit "1"
    local log = require("sediment.kafka.table").log
    local find = log.boundary
    finally(function() log.boundary = find end)
    for i, kind in ipairs(KINDS) do
      local state, added = open(kind, true), PARTITIONS + i - 1
      function log.boundary(...)
        log.boundary = find
        assert(topic:alter { partitions = added + 1 })
        assert(real.await(60, function()
          return store:transaction(function(tx)
            tx:append(topic, "old " .. kind, "v", { partition = 0 })
            tx:append(topic, "new " .. kind, "v", { partition = added })
          end)
        end))
        return find(...)
      end
      assert(real.await(60, function()
        state:update()
        assert.equal(state:get("old " .. kind), state:get("new " .. kind))
        return state:get("new " .. kind)
      end))
    end
  end)

  it("keeps up with plain appends that never pause", function()
    commit "1"
    spawn([[
      for n = 1, math.huge do
        for p = 0, %d do topic:append_async("plain" .. p, tostring(n), { partition = p }) end
        store:deliver(0)
        require("sediment.core").sleep_ms(1)
      end]], PARTITIONS - 1)
    for _, kind in ipairs(KINDS) do
      local state = open(kind, true)
      for _ = 1, 5 do
        local latest = assert(topic:append("own", "v", { partition = 3 }))
        assert(state:update())
        assert.is_true(state:offset(3) > latest)
      end
      await(state, "1 1 1 1")
    end
  end)

  it("keeps its state if decode fails inside a transaction, with atomic_tables", function()
    commit "1"
    local is_broken = true
    local state = open("in memory", true, { decode = function(value, key)
      if is_broken and value == "2" and key == "k2" then error "cannot decode" end
      return value
    end })
    await(state, "1 1 1 1")
    commit "2"
    assert(real.await(60, function() return not pcall(state.update, state) end))
    assert.equal("1 1 1 1", shown(state))
    is_broken = false
    await(state, "2 2 2 2")
  end)

  it("takes atomic_tables as a boolean, which a local store ignores", function()
    assert.error_matches(function() real.open { atomic_tables = 1 } end, "atomic_tables")
    assert(assert(require("sediment").open(support.path(), { atomic_tables = true })):close())
  end)
end)
