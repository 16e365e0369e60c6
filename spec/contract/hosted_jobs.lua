-- store:job without a scheduler; spec/job has the cases that need a local store.
local contract = require "contract.store"
local support = require "support"

local PATIENCE_MS = 60000
local store, input, names, jobs

before_each(function()
  names, jobs = {}, {}
  for name in ("group counts windows out dead"):gmatch "%S+" do
    names[name] = contract.fresh(name)
  end
  input, store, names.input = contract.topic { partitions = 2, retention_ms = -1 }
end)

after_each(function()
  for _, job in ipairs(jobs) do job:close() end
end)

-- Each job has a directory of its own, as in a new container.
local function start(script, options)
  script.group, script.topics, options = names.group, { names.input }, options or {}
  options.state_dir = support.foreign() .. "state"
  jobs[#jobs + 1] = assert(store:job(script, options))
  return jobs[#jobs]
end

local function counter(seen)
  local counts
  return {
    exactly_once = true, checkpoint = false,
    init = function(_, own) counts = assert(own:kv(names.counts, { coalesce = true })) end,
    on_record = function(r)
      if seen then seen[#seen + 1] = r.value end
      assert(counts:incr(r.key, assert(tonumber(r.value)), { init = 0 }))
    end,
  }
end

local function count(key)
  local counts = assert(store:table(names.counts))
  return counts:get(key), counts:close() and nil
end

local function drain(job) assert(assert(job:wait(PATIENCE_MS)) and job:close()) end

it("resumes from its tables and offsets alone, and replays nothing", function()
  for i = 1, 20 do assert(input:append("k" .. i % 4, i)) end
  drain(start(counter()))
  local seen = {}
  assert(input:append("k0", 100))
  local job = start(counter(seen))
  assert(job:wait(PATIENCE_MS))
  assert.same({ { "100" }, "160" }, { seen, count "k0" })
  assert.same({ "running", 1, 0 }, { job:stats().state, job:stats().records, job:stats().lag })
end)

it("stops at a failed record, and keeps what came before", function()
  for _, value in ipairs { 1, 2, "x", 4 } do assert(input:append("k", value)) end
  local job = start(counter())
  assert.matches("in record .*@2", contract.fails("script", job:wait(PATIENCE_MS)))
  assert.same({ "failed", "3" }, { job:stats().state, count "k" })
  local script = counter()
  script.dead_letter = names.dead
  drain(start(script))
  assert.equal("7", (count "k"))
end)

it("never lets two instances count one record", function()
  assert(input:append("k", 1))
  local old, new = start(counter()), start(counter())
  assert(old:wait(PATIENCE_MS) and new:wait(PATIENCE_MS) and input:append("k", 2))
  if contract.kind == "cluster" then contract.fails("fenced", old:wait(PATIENCE_MS))
  else assert.equal("standby", new:stats().state) end
  assert(old:close())
  drain(new)
  assert.equal("3", (count "k"))
end)

it("keeps running when a new script with a checkpoint fails in init", function()
  local function script(init)
    return { exactly_once = true, init = init, on_record = function() end }
  end
  local old = start(script())
  assert(input:append("k", 1) and old:wait(PATIENCE_MS))
  local new = start(script(function() error "a bug" end))
  if contract.kind == "cluster" then contract.fails("script", new:wait(PATIENCE_MS)) end
  assert(input:append("k", 2))
  assert(old:wait(PATIENCE_MS))
  assert.equal(2, old:stats().records)
end)

it("sees in its tables what the previous instance has committed during init", function()
  local function script(after_init)
    local counts
    return {
      exactly_once = true,
      init = function(_, own)
        assert(own:topic(names.counts, { cleanup_policy = "compact" }))
        counts = assert(own:table(names.counts))
        after_init()
      end,
      on_record = function(r) assert(counts:put(r.key, (tonumber(counts:get(r.key)) or 0) + 1)) end,
    }
  end
  local old = start(script(function() end))
  assert(input:append("k", 1) and old:wait(PATIENCE_MS))
  local function advance()
    assert(support.aside(input, "append", "k", 1) and old:wait(PATIENCE_MS))
  end
  local new = start(script(contract.kind == "cluster" and advance or function() end))
  if contract.kind ~= "cluster" then advance() old:close() end
  assert(new:wait(PATIENCE_MS) and input:append("k", 1))
  drain(new)
  assert.equal("3", (count "k"))
end)

it("notices if another writer changes a key that it has read and written", function()
  local script, counts = counter(), nil
  function script.init(_, own) counts = assert(own:kv(names.counts)) end
  function script.on_record(r)
    local sum = (counts:get "k" or 0) + 1
    if r.value ~= "alone" then
      local other = assert(store:table(names.counts))
      assert(support.aside(other, "put", r.value, 100) and other:close())
    end
    assert(counts:put("k", sum) and counts:delete "k" and counts:put("k", sum))
  end
  local job = start(script)
  for _, value in ipairs { "alone", "another key", "alone" } do
    assert(input:append("k", value) and job:wait(PATIENCE_MS))
  end
  assert.equal("3", (count "k"))
  assert(input:append("k", "k"))
  assert.matches("another writer has changed", contract.fails("conflict", job:wait()))
  assert.equal(contract.kind == "cluster" and "failed" or "retrying", job:stats().state)
end)

it("does not count its input again when its offsets are gone", function()
  assert(input:append("k", 1))
  drain(start(counter()))
  assert(store:delete_group(names.group))
  local message = contract.fails("policy", start(counter()):wait(PATIENCE_MS))
  assert.matches("offsets .* are gone", message)
  drain(start(counter(), { from = "latest" }))
  assert.equal("1", (count "k"))
end)

it("closes windows over transactional input in several partitions", function()
  local producer = contract.open { transactional_id = names.input }
  local topic = assert(producer:topic(names.input))
  assert(producer:transaction(function(tx)
    for i = 0, 11 do
      tx:append(topic, "k", "", { timestamp = 1000 + i * 250, partition = i % 2 })
    end
  end))
  for p = 0, 1 do contract.await(function() return #support.contents(input, p) == 6 end) end
  local window
  drain(start {
    exactly_once = true, checkpoint = false, order = "timestamp", idle_ms = 50,
    init = function(_, own)
      local out = assert(own:topic(names.out, {}))
      window = assert(own:window(names.windows, {
        size_ms = 1000, grace_ms = 0, idle_ms = 0,
        on_close = function(_, sum, from) assert(out:append(from, sum)) end,
      }))
    end,
    on_record = function(r) window:add(r.key, r, function(n) return (n or 0) + 1 end) end,
  })
  assert.equal("1000=4 2000=4 3000=4", support.words(store:topic(names.out):records()))
end)

it("empties the declared tables and windows that it writes when it starts again", function()
  local producer = contract.open { transactional_id = names.input }
  local topic = assert(producer:topic(names.input))
  for i = 0, 5 do
    assert(producer:transaction(function(tx)
      tx:append(topic, "k", "", { timestamp = 1000 + i * 500, partition = i % 2 })
    end))
  end
  for p = 0, 1 do contract.await(function() return #support.contents(input, p) == 3 end) end
  local prices = assert(store:kv(names.out))
  assert(prices:put("k", 5))
  local function close(key, n, _, _, db)
    assert(db[names.counts]:incr(key, n * tonumber(db[names.out]:get(key)), { init = 0 }))
  end
  for _, run in ipairs { {}, {}, { from = "earliest" }, { schema = 2 } } do
    local job = start({
      tables = { [names.counts] = {}, [names.out] = {} }, idle_ms = 50, order = "timestamp",
      windows = { [names.windows] = {
        size_ms = 1000, grace_ms = 0, idle_ms = 0, on_close = close,
      } },
      schema = run.schema,
      on_record = function(r, db)
        db[names.windows]:add(r.key, r, function(n) return (n or 0) + 1 end)
      end,
    }, { from = run.from })
    drain(job)
    assert.same({ "30", "5", {} }, { count "k", prices:get "k", job:stats().warnings })
  end
end)

it("runs a script without exactly_once", function()
  for round = 1, 2 do
    local seen = {}
    assert(input:append("k", round))
    drain(start { on_record = function(r) seen[#seen + 1] = tonumber(r.value) end })
    assert.same({ round }, seen)
  end
end)
