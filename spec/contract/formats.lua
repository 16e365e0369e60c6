-- The topic configs `format` and `key.format`.
local contract = require "contract.store"
local disk = require "disk"
local logged = require "logged"
local scripts = require "scripts"
local support = require "support"

local PATIENCE_MS = 60000
local BYTES = { format = "string", key_format = "string" }
local raised = support.raised

local function json_topic(config)
  config = config or {}
  config.format = "json"
  return contract.topic(config, { transactional_id = contract.fresh "id" })
end

local function values(topic, options)
  local list = {}
  for _, _, value in topic:records(options) do list[#list + 1] = value end
  return list
end

local function first_poll(store, options)
  local consumer = assert(store:consumer(options))
  local records = contract.await(function() return assert(consumer:poll { timeout_ms = 100 }) end)
  assert(consumer:close())
  return records
end

local function drain(store, script)
  script.group = contract.fresh "group"
  logged(function()
    local job = assert(store:job(script, { state_dir = support.foreign() .. "state" }))
    assert(assert(job:wait(PATIENCE_MS)) and job:close())
  end)
end

it("takes Lua values in every kind of append", function()
  local topic, store = json_topic()
  assert(topic:append("a", { n = 1 }))
  assert(assert(topic:append_async("b", 2)):wait())
  local batch = { { key = "c", value = { true } }, { key = "d", value = false } }
  assert(topic:append_batch(batch))
  assert.same({ true }, batch[1].value)
  assert(store:transaction(function(tx) tx:append(topic, "e", { n = 5 }, { timestamp = 1e12 }) end))
  contract.await(function() return #values(topic) == 5 end)
  assert.same({ '{"n":1}', "2", "[true]", "false", '{"n":5}' }, values(topic, BYTES))
  assert.same({ { n = 1 }, 2, { true }, false, { n = 5 } }, values(topic))
end)

it("decodes every kind of read, and leaves a tombstone nil", function()
  local topic, store, name = json_topic()
  assert(topic:append("a", { n = 1 }) and topic:append("b", { n = 2 }) and topic:append("a", nil))
  assert.same({ { n = 2 } }, values(topic, { key = "b", reverse = true }))
  assert.same({ { n = 1 } }, values(topic, { limit = 1, partition = "all" }))
  local record = topic:record(1)
  assert.same({ { n = 2 }, '{"n":2}' }, { record.value, record.raw_value })
  assert.equal('{"n":2}', topic:record(1, 0, BYTES).value)
  assert.is_nil(topic:record(2).value)
  assert.is_nil(topic:record(3))
  assert.same({ n = 1 }, first_poll(store, { topics = { name } })[1].value)
  assert.equal('{"n":1}', first_poll(store, { topics = { name }, format = "string" })[1].value)
end)

it("stores the text of an object or an array unchanged, and rejects other strings", function()
  local topic, store = json_topic()
  assert(topic:append("a", ' {"n": 1.50}'))
  for _, text in ipairs { "oops", "12345", '"quoted"', "" } do
    assert.matches("#2 to 'append'.*text of an object", raised(topic.append, topic, "a", text))
  end
  assert.matches("invalid JSON", raised(topic.append, topic, "a", "{"))
  assert.matches("UTF%-8", raised(topic.append, topic, "a", '["\255"]'))
  assert.matches("surrogate", raised(topic.append, topic, "a", '["\\ud800"]'))
  assert.has_error(function() topic:append("a", ("["):rep(5000) .. ("]"):rep(5000)) end)
  local batch = { { value = {} }, { value = "x" } }
  assert.matches("record 2: value", raised(topic.append_batch, topic, batch))
  local function write(tx) tx:append(topic, "a", "x") end
  assert.matches("#3 to 'append'", raised(store.transaction, store, write))
  assert(topic:append("a", "12345", { format = "json" }))
  assert(topic:append("a", "oops", { format = "string" }))
  assert.same({ ' {"n": 1.50}', '"12345"', "oops" }, values(topic, BYTES))
end)

it("raises usage errors at the program's line", function()
  local topic = json_topic()
  for _, call in ipairs {
    function() topic:append("a", print) end,
    function() topic:append("a", {}, { colour = 1 }) end,
    function() topic:append_batch { { value = {}, colour = 1 } } end,
    function() topic:records { format = "xml" } end,
    function() topic:records { format = "registry" } end,
    function() topic:records { colour = 1 } end,
    function() topic:record "x" end,
    function() topic:record(0, 0, { colour = 1 }) end,
    function() topic:latest "x" end,
    function() topic.append("a", {}) end,
  } do
    assert.matches("^[^:]*contract/formats.lua:%d+: bad argument", raised(call))
  end
end)

it("reports a record that does not fit, and reads on", function()
  local topic, store, name = json_topic()
  assert(topic:append("a", "old", BYTES) and topic:append("b", { n = 1 }))
  local read = topic:records()
  local failure = raised(read)
  assert.equal("invalid_record", failure.code)
  assert.matches('partition 0, offset 0: invalid JSON.*format = "string"', failure.message)
  assert.equal(1, (read()))
  contract.fails("invalid_record", topic:record(0))
  local consumer = assert(store:consumer { topics = { name } })
  assert.equal("invalid_record", contract.await(function()
    return (select(3, consumer:poll { timeout_ms = 100 }))
  end))
  assert(consumer:close())
end)

it("converts binary keys and values", function()
  local topic, store, name =
    contract.topic { format = "int64", key_format = "tuple", cleanup_policy = "compact" }
  assert(topic:append({ 7, "a" }, 1200) and topic:append({ 8, "b" }, 5))
  assert.same({ 1200 }, values(topic, { key = { 7, "a" } }))
  assert.equal('[7,"a"]', topic:record(0).key)
  assert.equal("00000000000004b0", values(topic, { format = "hex" })[1])
  assert.matches("#1 to 'append' %(key: the format tuple", raised(topic.append, topic, "x", 1))
  assert.equal('[7,"a"]', first_poll(store, { topics = { name } })[1].key)
  assert.equal(5, assert(store:kv(name)):get { 8, "b" })
  assert.matches("prefix cannot", raised(store.table, store, name, { prefix = "x" }))
end)

it("applies to tables, unless they name a format or a decode function", function()
  local topic, store, name = json_topic { cleanup_policy = "compact" }
  local kv = assert(store:kv(name))
  assert(kv:put("a", { n = 1 }) and kv:put("b", '{"n":2}'))
  assert.matches("text of an object", raised(kv.put, kv, "c", "12345"))
  assert.same({ { n = 1 }, { n = 2 } }, { kv:get "a", (kv:get "b") })
  assert.same({ '{"n":1}', '{"n":2}' }, values(topic, BYTES))
  assert.same({ n = 1 }, (assert(store:table(name)):get "a"))
  assert.equal('{"n":1}', (assert(store:table(name, BYTES)):get "a"))
  assert.equal(7, (assert(store:table(name, { decode = string.len })):get "a"))
  local named = assert(store:table(name, { format = "json" }))
  assert(named:put("c", "12345"))
  assert.equal("12345", (named:get "c"))
end)

it("gives each topic of a consumer its own format", function()
  local topic, store, name = json_topic()
  local other = contract.fresh()
  assert(topic:append("a", { n = 1 }) and assert(store:topic(other, {})):append("b", "AB"))
  local consumer = assert(store:consumer { topics = { name, other }, format = { [other] = "hex" } })
  local found = {}
  contract.await(function()
    for _, r in ipairs(assert(consumer:poll { timeout_ms = 100 })) do found[r.key] = r.value end
    return found.a and found.b
  end)
  assert.same({ a = { n = 1 }, b = "4142" }, found)
  assert(consumer:close())
end)

it("leaves a topic without a declaration its bytes, unless a read names a format", function()
  local topic, store, name = contract.topic { cleanup_policy = "compact" }
  assert(assert(store:kv(name, { format = "json" })):put("a", { n = 1 }))
  assert.same({ value = "string", source = "default" }, topic:describe().format)
  assert.same({ '{"n":1}' }, values(assert(store:topic(name))))
  assert.same({ { n = 1 } }, values(topic, { format = "json" }))
  assert.same({ n = 1 }, topic:record(0, nil, { format = "json" }).value)
  assert.matches('got table; .*format = "json"', raised(topic.append, topic, "a", {}))
end)

it("applies to what the store opens afterwards, until it is reset or the topic deleted", function()
  local topic, store, name = contract.topic {}
  assert(topic:append("a", "{}") and topic:alter { format = "JSON", retention_ms = 5000000 })
  assert.same({ value = "json", source = "topic" }, topic:describe().format)
  assert.same({ { "{}" }, { {} } }, { values(topic), values(assert(store:topic(name))) })
  assert.same({ {} }, values(assert(store:topic(name, { retention_ms = 6000000 }))))
  local elsewhere = contract.kind == "cluster" and "string" or "json"
  assert.equal(elsewhere, contract.open():topic(name):config().format)
  assert(topic:alter({}, { "format" }))
  assert.same({ "{}" }, values(assert(store:topic(name))))
  assert(store:topic(name, { format = "json" }) and store:delete_topic(name))
  contract.settle(store)
  assert.equal("string", assert(store:topic(name, {})):config().format)
  assert.matches("format.*json", raised(store.topic, store, name, { format = "tuple" }))
  assert.matches("key.format.*tuple", raised(store.topic, store, name, { key_format = "json" }))
end)

it("has every method of a topic, and no public method for raw access", function()
  local topic, store, name = json_topic()
  for _, row in ipairs(require "sediment.api.methods") do
    if row[1] == "topic" then assert.is_function(topic[row[2]], row[2]) end
  end
  assert.matches(name, tostring(topic), 1, true)
  assert.same({}, { store.raw_topic, topic.raw_append })
end)

for _, exactly_once in ipairs { false, true } do
  it("applies to a job, with exactly_once " .. tostring(exactly_once), function()
    local input, store, name = json_topic()
    local out_name, dead_name = contract.fresh "out", contract.fresh "dead"
    local out = assert(store:topic(out_name, { format = "json", key_format = "int32" }))
    local dead = assert(store:topic(dead_name, { format = "int64", key_format = "int64" }))
    assert(input:append("1", { n = 2 }) and input:append("2", "old", BYTES))
    local own, own_store
    drain(store, {
      topics = { name }, exactly_once = exactly_once, checkpoint = false, dead_letter = dead_name,
      init = function(_, given) own, own_store = assert(given:topic(out_name)), given end,
      on_record = function(r)
        assert(own:append(r.key, { twice = 2 * r.value.n }))
        assert(own:append_batch { { key = 2, value = { 1 } } })
        assert(own:append_async(3, { 2 }):wait())
        assert(own_store:transaction(function(tx) tx:append(own, 4, { 3 }) end))
      end,
    })
    contract.await(function() return #values(out) == 4 and values(dead, BYTES) end)
    assert.same({ { twice = 4 }, { 1 }, { 2 }, { 3 } }, values(out))
    assert.same({ { twice = 4 } }, values(out, { key = 1 }))
    assert.same({ "old" }, values(dead, BYTES))
  end)
end

it("applies to the tables that a job declares", function()
  local input, store, name = json_topic()
  local sums = contract.fresh "sums"
  assert(store:topic(sums, { format = "json", key_format = "tuple", cleanup_policy = "compact" }))
  assert(input:append("a", { n = 2 }) and input:append("a", { n = 3 }))
  drain(store, {
    topics = { name }, tables = { [sums] = {} },
    on_record = function(r, db)
      local row = db[sums]:get { r.key } or { n = 0 }
      assert(db[sums]:put({ r.key }, ('{"n":%d}'):format(row.n + r.value.n)))
    end,
  })
  assert.same({ n = 5 }, (assert(store:table(sums)):get { "a" }))
end)

it("lets a job with on_batch set aside what does not fit", function()
  local input, store, name = json_topic()
  local dead, sent = contract.fresh "dead", {}
  assert(input:append("a", "old", BYTES) and input:append("b", { n = 1 }))
  local function on_batch(records) sent[#sent + 1] = records[1].value end
  drain(store, { topics = { name }, dead_letter = dead, on_batch = on_batch })
  assert.same({ { { n = 1 } }, { "old" } }, { sent, values(assert(store:topic(dead))) })
end)

it("comes from a script's definitions in a run, but `apply` needs a local store", function()
  local _, _, name = contract.topic {}
  local directory, fresh = support.foreign(), contract.fresh()
  local function sediment(...)
    return scripts.sediment(directory, ..., "--store", contract.location(), select(2, ...))
  end
  disk.write(directory .. "topics.lua", ("return { [%q] = { format = 'json' } }"):format(name))
  local changes = { { "apply", "topics.lua" }, { "topics", name, "--set=format=json" } }
  for _, arguments in ipairs(changes) do
    local _, complaint, status = sediment(arguments[1], arguments[2], arguments[3])
    assert.equal(contract.kind == "cluster", status ~= 0, complaint)
    if status ~= 0 then assert.matches("a cluster cannot save it", complaint) end
  end
  disk.write(directory .. "job.lua", ([[return {
    topics = { [%q] = { format = "json" } }, on_record = function(r) print(r.value.n) end,
  }]]):format(fresh))
  assert.equal("", support.succeeded(sediment("run", "job.lua", "--no-commit")))
  assert(contract.open():topic(fresh):append("a", '{"n":7}'))
  local output, complaint = sediment("run", "job.lua", "--no-commit", "-q")
  assert.same({ "7\n", "" }, { output, complaint })
end)
