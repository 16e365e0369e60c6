-- `sediment run` with checkpoint = true.
local contract = require "contract.store"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local SCRIPT = [[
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
  local output, notice = run("--from", "2")
  assert.equal("cf\n", output)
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

it("starts again when the topic was recreated", function()
  run()
  assert(store:delete_topic(name))
  topic = assert(store:topic(name, { partitions = 2 }))
  fill "51627384"
  local output, notice = run()
  assert.equal("12345678\n", output)
  assert.matches("recreated; starting again from an empty state", notice)
end)
