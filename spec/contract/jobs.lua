-- `sediment run` with order = "timestamp" and the script's optional functions.
local contract = require "contract.store"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local directory, store, group, a, b, names

before_each(function()
  directory, group, names = support.foreign(), contract.fresh "g", { nil, contract.fresh "b" }
  a, store, names[1] = contract.topic { partitions = 2, retention_ms = -1 }
  b = assert(store:topic(names[2], { retention_ms = -1 }))
end)

local function write(fields)
  disk.write(directory .. "s.lua", ([[
    io.stdout:setvbuf "line"
    local function crash() os.execute "kill -9 $PPID" end
    return { topics = { %q, %q }, %s }]]):format(names[1], names[2], fields))
end

local function arguments(...)
  return directory, "run", "-q", "--store", contract.location(), "--group", group,
    "--state-dir", "state", "s.lua", ...
end

local function run(...) return scripts.sediment(arguments(...)) end

local function fill()
  for i, p in ipairs { 1, 0, 0, 1, 0 } do
    local timestamp = ({ 1, 3, 4, 5, 9 })[i]
    assert(a:append("k", ("acdfh"):sub(i, i), { partition = p, timestamp = timestamp }))
  end
  for i, timestamp in ipairs { 2, 4, 5 } do
    assert(b:append("k", ("beg"):sub(i, i), { timestamp = timestamp }))
  end
end

it("merges by time, then by topic and partition, wherever a kill has stopped it", function()
  fill()
  write [[order = "timestamp", checkpoint = true, commit_every = 2,
    on_record = function(r, state)
      state.text = (state.text or "") .. r.value
      if r.value == arg[1] then crash() end
    end,
    on_done = function(state) print(state.text) end]]
  assert.equal(137, select(3, run "c"))
  assert.equal(137, select(3, run "g"))
  assert.same({ "abcdefgh\n", "", 0 }, { run() })
end)

it("commits only the merged records that the script has handled", function()
  fill()
  write [[order = "timestamp", commit_every = 3,
    on_record = function(r) assert(r.value ~= arg[1]) io.write(r.value) end]]
  assert.equal("abc", (run "d"))
  assert.equal("def", (run "g"))
  assert.same({ "gh", "", 0 }, { run() })
end)

it("holds a record for an idle input, and ticks meanwhile", function()
  assert(a:append("k", "second", { timestamp = 2, partition = 0 }))
  write(([[order = "timestamp", idle_ms = 3600000, checkpoint = true, tick_ms = 20,
    from = { %q, %q },
    init = function(_, store) B, A = store:topic %q, store:topic %q end,
    on_record = function(r) print(r.value) end,
    on_tick = function(state, now)
      assert(math.abs(now / 1000 - os.time()) < 60)
      state.ticks = (state.ticks or 0) + 1
      if state.ticks ~= 5 then return end
      for _, t in ipairs { 1, 3 } do assert(B:append("k", "b" .. t, { timestamp = t })) end
      assert(A:append("k", "a3", { timestamp = 3, partition = 1 }))
    end,
    on_done = function(state) print(state.ticks >= 5) end]]
  ):format(names[1], names[2], names[2], names[1]))
  local pipe, pid = scripts.start_sediment(arguments "--follow")
  local first, second = pipe:read "*l", pipe:read "*l"
  os.execute("kill " .. pid)
  assert.same({ "b1", "second", "true\nstatus 143\n" }, { first, second, pipe:read "*a" })
  pipe:close()
  assert.equal("a3\nb3\ntrue\n", (run()))
end)

it("does not wait for an idle input longer than idle_ms", function()
  assert(b:append("k", "alone"))
  write [[order = "timestamp", idle_ms = 50, checkpoint = true,
    on_record = function(r) print(r.value) crash() end]]
  assert.equal("alone\n", (run "--follow"))
end)

it("commits nothing if on_commit fails", function()
  fill()
  write [[order = "timestamp", commit_every = 4, on_record = function(r) io.write(r.value) end,
    on_commit = function(s) s.n = (s.n or 0) + 1 assert(s.n ~= tonumber(arg[1])) end]]
  local output, complaint, status = run "2"
  assert.same({ "abcdefgh", 1 }, { output, status })
  assert.matches("in on_commit", complaint)
  assert.equal("efgh", (run "0"))
end)

it("calls on_reset when the state starts again, until that is committed", function()
  fill()
  write [[checkpoint = true, on_record = function() end,
    on_reset = function() print "reset" if arg[1] then crash() end end]]
  assert.equal("", (run()))
  assert.equal("reset\n", (run("crash", "--from", "earliest")))
  assert.equal("reset\n", (run()))
  assert.equal("", (run()))
end)
