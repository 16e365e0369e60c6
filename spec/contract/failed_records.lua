-- A job commits a record only if nothing failed; spec/job has more cases for a local store.
local contract = require "contract.store"
local support = require "support"

local PATIENCE_MS = 60000
local OVERSIZE = ("x"):rep(2000)
local store, input, out, names

before_each(function()
  names = { group = contract.fresh "group", out = contract.fresh "out", bad = contract.fresh "bad" }
  input, store, names.input = contract.topic { cleanup_policy = "compact" }
  out = assert(store:topic(names.out, { cleanup_policy = "compact", max_message_bytes = 1000 }))
end)

-- Returns the job's stats at the end of its input, or its failure.
local function drain(script)
  script.group, script.topics = names.group, script.topics or { names.input }
  local job = assert(store:job(script, { state_dir = support.foreign() .. "state" }))
  local done, message, code = job:wait(PATIENCE_MS)
  assert(job:close())
  return done and job:stats(), message, code
end

for kind, tables in pairs { ["without state"] = false, ["with tables"] = {} } do
  local own

  local function script(on_record)
    return {
      tables = tables or nil, dead_letter = names.bad, on_record = on_record,
      init = function(_, given)
        own = { topic = assert(given:topic(names.out)), kv = assert(given:kv(names.out)) }
      end,
    }
  end

  it(kind .. ", set aside each record that has failed, but no tombstone", function()
    local calls = {
      returned = function() return nil, "no" end,
      append = function() own.topic:append("k", OVERSIZE) end,
      put = function() own.kv:put("k", OVERSIZE) end,
      handled = function() return not own.topic:append("k", OVERSIZE) end,
      written = function() return own.kv:put("k", "v") end,
    }
    local function on_record(record) return calls[record.key]() end
    for key in pairs(calls) do assert(input:append(key, "v")) end
    local stats = assert(drain(script(on_record)))
    assert.same({ 5, 3 }, { stats.records, stats.dead_letters })
    assert(input:append("returned", nil))
    assert.matches("never a dead letter", contract.fails("script", drain(script(on_record))))
  end)

  it(kind .. ", stop before they write to a topic that they read for lack of from", function()
    local copy = script(function() own.topic:append("k", "v") end)
    copy.topics = { names.input, names.out }
    assert(input:append("k", "v"))
    assert.matches("has no `from`", contract.fails("script", drain(copy)))
    assert.equal(0, out:latest())
  end)
end

it("stop before a write through the program's handle, if they are exactly-once", function()
  local kv = assert(store:kv(names.out))
  assert(input:append("k", "v"))
  for _, write in ipairs {
    function() out:append("k", "v") end,
    function() out:append_async("k", "v") end,
    function() kv:put("k", "v") end,
  } do
    local message = contract.fails("script",
      drain { tables = {}, dead_letter = names.bad, on_record = write })
    assert.matches("program's own handle", message)
  end
  assert.equal(0, out:latest())
end)

it("commit what on_done writes, although no record has come", function()
  assert(input:append("k", "v"))
  for _, day in ipairs { "mo", "tu" } do
    assert(drain {
      tables = { [names.out] = {} }, on_record = function() end,
      on_done = function(db) return db[names.out]:put(day, "closed") end,
    })
  end
  assert.equal(2, store:kv(names.out):count())
end)
