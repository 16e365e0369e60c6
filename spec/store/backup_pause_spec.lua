-- A backup that is opened for writing deletes nothing until it is appended to or maintained.
local support = require "support"

local DAY_MS = 86400000

describe("an old backup", function()
  local path

  -- The short intervals let the background thread run every kind of cleanup within a few ticks.
  local function open()
    local options = {
      log_initial_task_delay_ms = 0,
      log_retention_check_interval_ms = 1,
      log_cleaner_backoff_ms = 1,
      offsets_retention_minutes = 60,
      ["linger.ms"] = 20,
    }
    return support.open(path, { background = true, options = options })
  end

  local function pass_time(store, ms)
    local visits = assert(store:topic "visits")
    visits:wait(visits:latest(), ms)
  end

  local function is_cleaned_up(store, patience_ms)
    for _ = 1, patience_ms / 10 do
      if store:topic("visits"):earliest() > 0 then return true end
      pass_time(store, 10)
    end
    return false
  end

  before_each(function()
    path = support.path()
    local store = support.open(path)
    assert(store:topic("visits", { retention_ms = "7d" }):append("u1", "v"))
    assert(store:topic("other", { retention_ms = -1, max_message_bytes = 1000 }))
    local users = assert(store:kv "users")
    assert(users:put("u1", "old") and users:put("u1", "new"))
    assert(users:put("u2", "v", { ttl = "1d" }) and store:topic("users"):roll())
    local consumer = assert(store:consumer { group = "old", topics = { "visits" } })
    assert(consumer:poll() and consumer:commit() and consumer:close())
    path = path .. ".backup"
    assert(store:backup(path) and store:close())
    support.now = support.now + 30 * DAY_MS
  end)
  after_each(support.cleanup)

  it("loses nothing to a program that reads, commits and fails to append", function()
    for run = 1, 2 do
      local store = open()
      local consumer = assert(store:consumer { group = "new" .. run, topics = { "visits" } })
      assert(consumer:poll() and consumer:commit() and consumer:close())
      assert.equal("new", store:kv("users"):get "u1")
      assert.is_nil(store:topic("other"):append("k", ("v"):rep(2000)))
      assert.is_false(is_cleaned_up(store, 100))
      assert(store:close())
      support.now = support.now + DAY_MS
    end
    local store = support.open(path, { readonly = true })
    assert.equal("u1=v", support.words(store:topic("visits"):records()))
    assert.equal("u1=old u1=new u2=v", support.words(store:topic("users"):records()))
    assert.same({ "new1", "new2", "old" }, store:groups())
  end)

  it("is named by explain as the reason why nothing is deleted", function()
    local store = support.open(path, { readonly = true })
    assert.matches("is a backup", store:topic("visits"):explain().maintenance.warning)
  end)

  local appends = {
    ["an append"] = function(store) return store:topic("other"):append("k", "v") end,
    ["a batch"] = function(store) return store:topic("other"):append_batch { { value = "v" } } end,
    ["a put"] = function(store) return store:kv("users"):put("k", "v") end,
    ["a transaction"] = function(store)
      local other = store:topic "other"
      return store:transaction(function(tx) tx:append(other, "k", "v") end)
    end,
  }

  for name, append in pairs(appends) do
    it("is cleaned up after " .. name, function()
      local store = open()
      assert(append(store))
      assert.is_true(is_cleaned_up(store, 10000))
    end)
  end

  it("is cleaned up by explicit maintenance, and by later programs", function()
    local store = support.open(path)
    assert(store:maintain { now = support.now - 30 * DAY_MS } and store:close())
    assert.is_true(is_cleaned_up(open(), 10000))
  end)

  it("has backups that are paused although it was resumed", function()
    local store = support.open(path)
    assert(store:topic("other"):append("k", "v"))
    path = path .. "2"
    assert(store:backup(path))
    assert.is_false(is_cleaned_up(open(), 100))
  end)

  it("keeps its records in a topic that an import creates", function()
    local store = support.open()
    assert(store:policy("all", 'return { segment = function() return "delete" end }'))
    assert(store:set_defaults { retention_ms = "1d", retention_bytes = 1, policy_script = "all" })
    assert(store:import("restored", path .. "/visits-0"))
    assert(store:topic("restored"):roll() and store:maintain())
    assert.equal("u1=v", support.words(store:topic("restored"):records()))
  end)
end)
