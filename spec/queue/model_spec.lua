-- Random histories of a queue, with and without `latest`, against a model of each record's state.
local fixture = require "queue.fixture"
local overdue = require "overdue"
local random = require "lifecycle.random"
local support = require "support"

local LEASE_MS, ATTEMPTS, STEPS = 5000, 3, 150
local STEP_MS = 300 -- A record whose key was running is due again by the next step.
local KEYS = { "a", "b", "c", "d" }
local STATES = { "ready", "delayed", "leased", "waiting", "dead" }

local function run_history(seed, is_latest)
  local options = { latest = is_latest, lease_ms = LEASE_MS, attempts = ATTEMPTS, backoff_ms = 0 }
  local store, topic = fixture.begin { cleanup_policy = "compact", partitions = 2 }
  local r, kv, queue = random.new(seed), assert(store:kv "t"), fixture.open(options)
  -- By value. A record has `key`, `attempt` and `due`; and a `task` or `is_dead`.
  local records, newest, held, is_paused, serial = {}, {}, {}, false, 0

  local function state_of(record)
    if record.is_dead then return "dead" end
    if record.task and record.due > support.now then return "leased" end
    if record.attempt > 0 then return "waiting" end
    return record.due > support.now and "delayed" or "ready"
  end

  local function is_superseded(record) return is_latest and newest[record.key] ~= record end

  local function chosen(which)
    local list = {}
    for _, record in pairs(records) do
      local state = state_of(record)
      local is_hidden = is_superseded(record) and state ~= "leased" and state ~= "dead"
      local matches = record.key == (which.key or record.key) and state == (which.state or state)
      if matches and not is_hidden then list[#list + 1] = record end
    end
    return list
  end

  local function can_be_offered(record)
    if is_paused or record.is_dead or record.due > support.now then return false end
    if is_superseded(record) then return false end
    return not (is_latest and chosen({ key = record.key, state = "leased" })[1])
  end

  local function has_offer()
    for _, record in pairs(records) do
      if can_be_offered(record) then return true end
    end
    return false
  end

  local function note_offer(task)
    local record = records[task.records[1].value]
    assert(record and can_be_offered(record), "a record is offered that must not be")
    record.attempt, record.due, record.task = record.attempt + 1, task.deadline, task
    record.id = record.id or queue:id(task.records[1])
    assert.same({ record.attempt, record.id }, { task.attempt, queue:id(task.records[1]) })
    return record
  end

  local function note_failure(record, delay_ms)
    record.task, record.due = nil, support.now + delay_ms
    record.is_dead = record.attempt >= ATTEMPTS
  end

  local function ack(task) return store:transaction(function(tx) tx:ack(task) end) end

  local steps = {}

  function steps.put()
    serial = serial + 1
    local record = { key = r:pick(KEYS), value = "v" .. serial, attempt = 0, due = support.now }
    local ms = r:chance(0.5) and r:int(1, 3000) or 0
    local delay = r:chance(0.5) and { time = support.now + ms } or ms .. "ms"
    assert(kv:put(record.key, record.value, { delay = delay }))
    record.due, records[record.value], newest[record.key] = record.due + ms, record, record
  end

  function steps.delete()
    local key = r:pick(KEYS)
    if is_latest then newest[key] = assert(kv:delete(key)) end
  end

  function steps.take()
    local task = fixture.take(queue)
    if task then return table.insert(held, { task = task, record = note_offer(task) }) end
    assert(not has_offer(), "a record that is due is not offered")
  end

  local function finish(entry)
    local task, record = entry.task, entry.record
    local how, delay_ms = r:pick { "ack", "retry", "retry", "reject" }, r:int(0, 3000)
    local argument = how == "retry" and { delay = delay_ms .. "ms" } or nil
    local done, message, code = queue[how](queue, task, argument)
    if not records[record.value] then return assert.equal("fenced", code) end
    assert(done, message)
    note_failure(record, delay_ms)
    if how == "reject" then record.is_dead = true end
    if how == "ack" then records[record.value] = nil end
  end

  function steps.finish()
    if held[1] then finish(table.remove(held, r:int(1, #held))) end
  end

  local function change(method, apply)
    local which = r:chance(0.5) and { key = r:pick(KEYS) } or { state = r:pick(STATES) }
    local expected = { ready = 0, delayed = 0, leased = 0, waiting = 0, dead = 0 }
    for _, record in ipairs(chosen(which)) do
      local state = state_of(record)
      if apply(record, state) then expected[state] = expected[state] + 1 end
    end
    assert.same(expected, queue[method](queue, which))
  end

  function steps.cancel()
    change("cancel", function(record)
      records[record.value] = nil
      return true
    end)
  end

  function steps.run()
    change("run", function(record, state)
      if state == "leased" then return false end
      if state == "dead" then record.is_dead, record.attempt = false, 0 end
      record.due = support.now
      return not is_superseded(record)
    end)
  end

  function steps.pause()
    is_paused = r:chance(0.3)
    assert(is_paused and queue:pause() or queue:resume())
  end

  -- Another worker takes the task while the function outlasts its lease.
  function steps.slow()
    while held[1] do steps.finish() end
    local own = fixture.open(options)
    assert(own:work(function(task)
      local record = note_offer(task)
      if record.attempt < ATTEMPTS then
        fixture.pass(LEASE_MS)
        steps.take()
      end
      assert(ack(task) and own:close())
      records[record.value] = nil
    end, { timeout_ms = 0 }))
    assert(own:close())
  end

  function steps.hang()
    if not has_offer() then return end
    local task, code = overdue(function(scheduler)
      local other = support.open(fixture.path, { scheduler = scheduler })
      return other, fixture.open(options, other)
    end)
    note_failure(note_offer(task), 0)
    assert.equal("fenced", code)
    assert(queue:resume())
  end

  function steps.compact()
    local compacted = is_latest and topic or assert(store:topic "t.g.state")
    assert(compacted:roll "all" and compacted:compact { force = true })
    assert(queue:close())
    queue = fixture.open(options)
  end

  local function check_list()
    local expected, found = {}, {}
    for _, record in ipairs(chosen {}) do expected[record.value] = state_of(record) end
    for _, task in ipairs(assert(queue:tasks())) do found[task.value] = task.state end
    assert.same(expected, found)
  end

  local urn = {}
  for name, weight in ("put 8 delete 1 take 8 finish 6 cancel 1 run 2 pause 1 slow 1 hang 1 "
    .. "compact 1"):gmatch "(%S+) (%d+)" do
    for _ = 1, tonumber(weight) do urn[#urn + 1] = name end
  end
  for _ = 1, STEPS do
    -- No lease of `take` expires, since the model does not know when the queue notices that.
    while held[1] and held[1].task.deadline <= support.now + STEP_MS do
      finish(table.remove(held, 1))
    end
    fixture.pass(STEP_MS)
    check_list()
    steps[r:pick(urn)]()
  end
  assert.equal(0, queue:stats().lost)
end

describe("a queue follows its model", function()
  after_each(fixture.cleanup)

  for seed = 1, tonumber(os.getenv "SEEDS") or 10 do
    it("with seed " .. seed, function() run_history(seed, seed % 2 == 0) end)
  end
end)
