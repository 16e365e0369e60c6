-- `sediment run` with checkpoint = true.
local contract = require "contract.store"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local SCRIPT = scripts.STOP_CLOCK .. [[
local topic, crash_at = ...
io.stdout:setvbuf "line"
return {
  topics = { topic }, checkpoint = true, commit_every = 2,
  init = function(state) state.text = "" end,
  on_record = function(record, state)
    state.text = state.text .. record.value
    if record.value == crash_at then os.execute "kill -9 $PPID" end
    if crash_at == "echo" then print(record.value) end
  end,
  on_done = function(state) print(state.text) end,
}]]

local directory, topic, store, name, group

local function fill(letters)
  for i = 1, #letters do assert(topic:append("k", letters:sub(i, i), { partition = i % 2 })) end
end

before_each(function()
  directory, group = support.foreign(), contract.fresh "g"
  disk.write(directory .. "s.lua", SCRIPT)
  topic, store, name = contract.topic { partitions = 2 }
  fill "daebfc"
end)

local function arguments(...)
  return directory, "run", "-q", "--store", contract.location(), "--group", group,
    "--state-dir", "state", "s.lua", name, ...
end

local function run(...) return scripts.sediment(arguments(...)) end

it("resumes after kill -9 with the result of an uninterrupted run, and commits", function()
  assert.equal(137, select(3, run "c"))
  assert.equal(137, select(3, run "f"))
  assert.same({ "abcdef\n", "", 0 }, { run "a" })
  assert.equal(3, store:group(group).offsets[name][1].offset)
  local output, notice = run("--from", "earliest")
  assert.equal("abcdef\n", output)
  assert.matches("%-%-from .* empty state", notice)
end)

it("rejects a second run, and saves what a following run has handled", function()
  local pipe, pid = scripts.start_sediment(arguments("echo", "--follow"))
  for _ = 1, 6 do pipe:read "*l" end
  local _, message, status = run()
  fill "g"
  local followed = pipe:read "*l"
  os.execute("kill " .. pid)
  assert.same({ "g", "abcdefg\nstatus 143\n" }, { followed, pipe:read "*a" })
  pipe:close()
  assert.equal(1, status)
  assert.matches("is busy", message)
  assert.same({ "abcdefg\n", "", 0 }, { run "g" })
end)

it("stops when the topic was recreated, until it is told to keep or discard the state", function()
  run()
  assert(store:delete_topic(name))
  topic = assert(store:topic(name, { partitions = 2 }))
  fill "51627384"
  local _, message, status = run()
  assert.matches("recreated.*%-%-keep%-state.*%-%-from earliest", message)
  assert.equal(1, status)
  assert.equal("abcdef12345678\n", (run "--keep-state"))
  assert.same({ "abcdef12345678\n", "", 0 }, { run() })
  assert.matches("cannot rebuild.*%-%-force", (select(2, run("--from", "earliest"))))
  assert.equal("12345678\n", (run("--from", "earliest", "--force")))
end)

it("reads and commits a partition that is added while it follows", function()
  local pipe, pid = scripts.start_sediment(arguments("echo", "--follow"))
  for _ = 1, 6 do pipe:read "*l" end
  assert(topic:alter { partitions = 3 })
  assert(topic:append("k", "g", { partition = 2 }))
  local followed = pipe:read "*l"
  os.execute("kill " .. pid)
  assert.same({ "g", "abcdefg\nstatus 143\n" }, { followed, pipe:read "*a" })
  pipe:close()
  assert.equal(1, store:group(group).offsets[name][2].offset)
  assert.same({ "abcdefg\n", "", 0 }, { run() })
end)

it("warns once about records that were deleted unread, after a stop if it has a state", function()
  for _, script in ipairs { SCRIPT, (SCRIPT:gsub("checkpoint = true", "checkpoint = false")) } do
    disk.write(directory .. "s.lua", script)
    run()
    local from = topic:latest(0)
    fill "1234"
    assert(topic:delete_records(from + 1, 0) and topic:delete_records(from + 2, 1))
    local has_state = script == SCRIPT
    if has_state then assert.equal(1, select(3, run())) end
    local output, warnings, status = run(has_state and "--keep-state" or nil)
    assert.same({ "4\n", 0 }, { output:sub(-2), status })
    assert.matches(("%%-0: offsets %d to %d were deleted"):format(from, from), warnings)
    assert.matches(("%%-1: offsets %d to %d were deleted"):format(from, from + 1), warnings)
    assert.equal(2, select(2, warnings:gsub("\n", "")))
    assert.equal("", (select(2, run())))
  end
end)

it("forwards every record through a full producer queue", function()
  local _, _, target = contract.topic {}
  disk.write(directory .. "s.lua", [[
    local source, location, name = ...
    local options = location:find "^kafka:" and { ["queue.buffering.max.messages"] = 2 } or nil
    local target = assert(require("sediment").open(location, { options = options })):topic(name)
    return { topics = { source }, on_record = function() target:append_async("k", "v") end }]])
  assert.same({ "", "", 0 }, { run(contract.location(), target) })
  assert.equal(6, store:topic(target):latest())
end)

it("commits nothing if an append to another store has failed", function()
  local _, _, target = contract.topic { max_message_bytes = 200 }
  disk.write(directory .. "s.lua", [[
    local source, location, name, size = ...
    local target = require("sediment").open(location):topic(name)
    local function forward() target:append_async("k", ("x"):rep(size)) end
    return { topics = { source }, on_record = forward }]])
  local _, message, status = run(contract.location(), target, "1000")
  assert.matches("append_async failed", message)
  assert.equal(1, status)
  assert.equal(0, select(3, run(contract.location(), target, "1")))
  assert.equal(6, store:topic(target):latest())
end)
