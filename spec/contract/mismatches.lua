-- A job that no longer matches its state stops. mismatch_command.lua has `sediment run`.
local contract = require "contract.store"
local support = require "support"

local PATIENCE_MS, DECADE_MS = 60000, 3650 * 86400000
local EARLIEST, KEEP_STATE = { from = "earliest" }, { keep_state = true }
local FORCED = { from = "earliest", force = true }
local BOTH_OPTIONS = { "keep_state = true", 'from = "earliest"' }
local store, input, names, state_dir
local total -- what the job has counted at the last record of its last run

before_each(function()
  names, state_dir = {}, support.foreign() .. "state"
  for name in ("group new_group counts added window copy"):gmatch "%S+" do
    names[name] = contract.fresh(name)
  end
  input, store, names.input = contract.topic { retention_ms = -1 }
end)

local function append(count, topic)
  for _ = 1, count do assert((topic or input):append("k", "v")) end
end

local function delete_all_records()
  assert(input:delete_records(input:latest()))
end

local function incr(tbl) return assert(tbl:incr("k", 1, { init = 0 })) end

local function plus_one(n)
  total = (n or 0) + 1
  return total
end

local function count_in_state(_, state) state.n = plus_one(state.n) end

local KINDS = {
  tables = function()
    return {
      tables = { [names.counts] = {} },
      on_record = function(_, db) total = incr(db[names.counts]) end,
    }
  end,
  windows = function()
    return {
      windows = { [names.window] = {
        size_ms = DECADE_MS, grace_ms = 0, on_close = function() end,
      } },
      on_record = function(r, db) db[names.window]:add(r.key, r, plus_one) end,
    }
  end,
  ["a checkpoint"] = function() return { checkpoint = true, on_record = count_in_state } end,
  ["an exactly-once checkpoint"] = function()
    return { exactly_once = true, on_record = count_in_state }
  end,
}

local function script_of(kind, fields)
  local script = kind and KINDS[kind]() or { on_record = function() plus_one(total) end }
  script.group, script.topics = names.group, { names.input }
  for name, value in pairs(fields or {}) do script[name] = value end
  return script
end

local function drain(script, given)
  local options = { state_dir = state_dir }
  for name, value in pairs(given or {}) do options[name] = value end
  total = nil
  local job = assert(store:job(script, options))
  local done, message, code = job:wait(PATIENCE_MS)
  assert(job:close())
  return done and job:stats(), message, code
end

local function run(script, options)
  assert(drain(script, options))
  return total
end

local function contents(name)
  local topic = store:topic(name)
  return topic and support.words(topic:records()) or ""
end

local function saved()
  local state = { contents(names.counts), contents(names.added), contents(names.window) }
  for _, name in ipairs { names.group, names.new_group } do
    local group = store:group(name)
    local commit = group and (group.offsets[names.input] or {})[0]
    state[name] = commit and commit.offset or 0
  end
  return state
end

-- Checks that the job stops without a change, and that its message has each of the texts.
local function stops(script, options, cause, ways_out)
  local before = saved()
  local message = contract.fails("policy", drain(script, options))
  assert.matches(cause, message, 1, true)
  for _, text in ipairs(ways_out) do assert.matches(text, message, 1, true) end
  assert.same(before, saved())
end

local function value_of(name)
  local kv = assert(store:kv(name))
  local value = kv:get "k"
  assert(kv:close())
  return tonumber(value)
end

local function put(name, key, value)
  local kv = assert(store:kv(name))
  assert(kv:put(key, value) and kv:close())
end

describe("a table that was declared later", function()
  local function with_table(use)
    return script_of("tables", {
      tables = { [names.counts] = {}, [names.added] = {} },
      on_record = function(_, db)
        total = incr(db[names.counts])
        use(db[names.added])
      end,
    })
  end

  before_each(function()
    append(3)
    assert.equal(3, run(script_of "tables"))
    append(1)
  end)

  it("stops the job until the edit is undone", function()
    for _ = 1, 2 do stops(with_table(incr), nil, names.added, BOTH_OPTIONS) end
    assert.equal(4, run(script_of "tables"))
  end)

  it("counts from now on with keep_state, which is needed once", function()
    assert.equal(4, run(with_table(incr), KEEP_STATE))
    append(1)
    assert.same({ 5, 2 }, { run(with_table(incr)), value_of(names.added) })
  end)

  it("counts every record with from", function()
    stops(with_table(incr), nil, "was declared after", BOTH_OPTIONS)
    assert.same({ 4, 4 }, { run(with_table(incr), EARLIEST), value_of(names.added) })
  end)

  it("stops the job only at the first write, not for reads", function()
    put(names.added, "k", 7)
    assert.equal(4, run(with_table(function(tbl) assert(tbl:get "k") end)))
    append(1)
    stops(with_table(incr), nil, names.added, BOTH_OPTIONS)
  end)
end)

for _, kind in ipairs { "tables", "windows" } do
  describe("a replaced input of a job with " .. kind, function()
    local function on_copy() return script_of(kind, { topics = { names.copy } }) end

    before_each(function()
      append(3)
      append(2, assert(store:topic(names.copy, { retention_ms = -1 })))
      assert.equal(3, run(script_of(kind)))
      stops(on_copy(), nil, names.copy, BOTH_OPTIONS)
    end)

    it("stops it until the edit is undone, or from rebuilds the state", function()
      append(1)
      assert.equal(4, run(script_of(kind)))
      assert.equal(2, run(on_copy(), EARLIEST))
    end)

    it("needs force if the old input has lost records", function()
      delete_all_records()
      stops(on_copy(), EARLIEST, "were deleted", { "force = true" })
      assert.equal(2, run(on_copy(), FORCED))
    end)

    it("is counted too with keep_state, which is needed once", function()
      assert.equal(5, run(on_copy(), KEEP_STATE))
      assert.is_nil(run(on_copy()))
    end)
  end)
end

describe("a table of another group's job", function()
  local function regrouped() return script_of("tables", { group = names.new_group }) end

  before_each(function()
    append(3)
    assert.equal(3, run(script_of "tables"))
    append(1)
  end)

  it("stops the job despite any option, until it has the old group", function()
    for _, options in ipairs { {}, KEEP_STATE, FORCED } do
      stops(regrouped(), options, names.counts, { ("group = %q"):format(names.group), "deleted" })
    end
    assert.equal(4, run(script_of "tables"))
  end)

  it("is rebuilt with from, once that group is deleted", function()
    assert(store:delete_group(names.group))
    stops(regrouped(), nil, names.counts, BOTH_OPTIONS)
    assert.equal(4, run(regrouped(), EARLIEST))
    append(1)
    assert.equal(5, run(regrouped()))
  end)

  it("is continued with keep_state, once that group is deleted", function()
    assert(store:delete_group(names.group))
    assert.equal(3 + 4, run(regrouped(), KEEP_STATE))
    append(1)
    assert.equal(8, run(regrouped()))
  end)

  it("belongs to the job that has taken it over last", function()
    local third = script_of("tables", { group = contract.fresh "third_group" })
    assert(store:delete_group(names.group))
    assert.equal(3 + 4, run(regrouped(), KEEP_STATE))
    stops(third, nil, names.counts, { ("group = %q"):format(names.new_group) })
    assert(store:delete_group(names.new_group))
    stops(third, EARLIEST, "had rows before", { "force = true" })
    assert.equal(4, run(third, FORCED))
  end)

  it("is not taken over by a new schema", function()
    local tables = { [names.added] = {} }
    local function count(_, db)
      for name in pairs(tables) do incr(db[name]) end
    end
    local fields = { group = names.new_group, tables = tables, on_record = count }
    run(script_of("tables", fields))
    assert(store:delete_group(names.group))
    tables[names.counts], fields.schema = {}, 2
    local message = contract.fails("policy", drain(script_of("tables", fields)))
    assert.matches(names.counts, message, 1, true)
  end)

  it("may be read", function()
    assert.equal(3, run(script_of("tables", {
      group = names.new_group,
      on_record = function(_, db) total = tonumber((db[names.counts]:get "k")) end,
    })))
  end)
end)

it("do not let another group count into a job's windows", function()
  append(3)
  assert.equal(3, run(script_of "windows"))
  local message = contract.fails("script", drain(script_of("windows", { group = names.new_group })))
  assert.matches("has another group's windows", message)
  append(1)
  assert.equal(4, run(script_of "windows"))
end)

for kind in pairs(KINDS) do
  describe("a job with " .. kind, function()
    before_each(function()
      append(3)
      assert.equal(3, run(script_of(kind)))
    end)

    it("stops at deleted records that it had not read, until keep_state", function()
      append(2)
      delete_all_records()
      stops(script_of(kind), nil, "offsets 3 to 4 were deleted", { "keep_state = true" })
      append(1)
      stops(script_of(kind), nil, names.input, { "keep_state = true" })
      assert.equal(4, run(script_of(kind), KEEP_STATE))
      append(1)
      assert.equal(5, run(script_of(kind)))
    end)

    it("starts again without force while the log is complete", function()
      assert.equal(3, run(script_of(kind), EARLIEST))
      assert.equal(3, run(script_of(kind, { schema = 2 })))
    end)

    it("keeps a state that the log cannot rebuild, until force", function()
      delete_all_records()
      append(1)
      stops(script_of(kind), EARLIEST, "cannot rebuild", { "force = true" })
      stops(script_of(kind, { schema = 2 }), nil, "schema", { "force = true" })
      assert.equal(4, run(script_of(kind)))
      assert.equal(1, run(script_of(kind, { schema = 2 }), { force = true }))
      append(1)
      assert.equal(2, run(script_of(kind, { schema = 2 }), EARLIEST))
    end)
  end)
end

-- A running reader of a local store can finish the files of deleted records.
local function append_and_delete_for_good()
  local is_local = contract.kind ~= "cluster"
  if is_local then assert(input:alter { file_delete_delay_ms = 0 }) end
  for _ = 1, 2 do
    append(1)
    if is_local then assert(input:roll()) end
  end
  delete_all_records()
  if is_local then assert(store:maintain()) end
end

for _, kind in ipairs { "tables", "a checkpoint" } do
  it("rebuild " .. kind .. " from a recreated input with from alone", function()
    append(3)
    assert.equal(3, run(script_of(kind)))
    assert(store:delete_topic(names.input))
    input = assert(store:topic(names.input, { retention_ms = -1 }))
    append(4)
    stops(script_of(kind), nil, names.input, BOTH_OPTIONS)
    assert.equal(4, run(script_of(kind), EARLIEST))
  end)

  it("stop " .. kind .. " at records that are deleted while they follow", function()
    append(1)
    local job = assert(store:job(script_of(kind), { state_dir = state_dir }))
    finally(function() job:close() end)
    assert(job:wait(PATIENCE_MS))
    append_and_delete_for_good()
    append(1)
    local is_done, message, code = job:wait(PATIENCE_MS)
    -- A cluster's client may have fetched the records in time.
    if is_done and contract.kind == "cluster" then return assert.equal(4, total) end
    assert.matches("were deleted before", contract.fails("policy", is_done, message, code))
  end)

  it("ignore records that were deleted before the first commit of " .. kind, function()
    append(3)
    delete_all_records()
    append(2)
    assert.equal(2, run(script_of(kind)))
    assert.equal(2, run(script_of(kind), EARLIEST))
  end)
end

it("continue past deleted records with a warning if they have no state", function()
  append(1)
  assert.equal(1, run(script_of()))
  append(2)
  delete_all_records()
  append(1)
  local stats = assert(drain(script_of()))
  assert.equal(1, total)
  assert.matches("offsets 1 to 2 were deleted", table.concat(stats.warnings))
end)

describe("rows that the log cannot rebuild", function()
  local function script(definition, fields)
    local result = script_of("tables", fields)
    result.tables[names.added] = definition
    return result
  end

  -- `fields` let the job write the table `added`, which must then keep its first value.
  local function survive(fields, value)
    append(2)
    assert.equal(2, run(script({}, fields)))
    stops(script({}, fields), EARLIEST, names.added, { "force = true", "keep = true" })
    assert.equal(2, run(script({ keep = true }, fields), EARLIEST))
    assert.equal(value, value_of(names.added))
  end

  it("survive with keep if they were there before the job", function()
    put(names.added, "k", 7)
    survive({ init = function(db) assert(db[names.added]:put("default", 1)) end }, 7)
  end)

  it("survive with keep if a hook has written them", function()
    local days = { "k", "tuesday" }
    survive({ on_done = function(db)
      while days[1] do assert(db[names.added]:put(table.remove(days), 9)) end
    end }, 9)
  end)

  it("survive with keep if their records were deleted", function()
    append(3)
    assert.equal(3, run(script_of "tables"))
    delete_all_records()
    append(1)
    local kept = script_of("tables", { tables = { [names.counts] = { keep = true } } })
    assert.equal(4, run(kept, EARLIEST))
  end)

  it("include those that were counted after from had skipped records", function()
    append(3)
    assert.is_nil(run(script_of "tables", { from = "latest" }))
    append(1)
    assert.equal(1, run(script_of "tables"))
    stops(script_of "tables", EARLIEST, "has skipped records", { "force = true" })
    assert.equal(4, run(script_of "tables", FORCED))
  end)
end)

if contract.kind == "cluster" then return end -- It cannot tell compaction from transaction markers.

for kind in pairs(KINDS) do
  it("stop with " .. kind .. " and rebuild = false if compaction was ahead of them", function()
    names.input = contract.fresh()
    input = assert(store:topic(names.input, { cleanup_policy = "compact" }))
    local function script() return script_of(kind, { rebuild = false }) end
    local function append_and_compact()
      append(3)
      assert(input:roll() and input:compact { force = true })
    end
    append_and_compact()
    assert.equal(1, run(script()))
    append_and_compact()
    stops(script(), nil, "compaction has removed", { "keep_state = true" })
    assert.equal(2, run(script(), KEEP_STATE))
    stops(script(), EARLIEST, "cannot rebuild", { "force = true" })
    append(1)
    assert.equal(3, run(script()))
  end)
end
