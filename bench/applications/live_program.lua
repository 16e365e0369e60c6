-- Prints one figure of live.lua, for the release that the environment selects.
--     lua live_program.lua DIRECTORY delay|waits|bytes|step
local core = require "sediment.core"

local directory, CHANGES, UNREAD_KEYS, PAUSE_MS = arg[1], 20, 9000, 250
local store = assert(require("sediment").open(directory .. "/store", { background = false }))
local players = assert(store:kv("players", { format = "json" }))
require("sediment.scheduler").blocking.host.log = function() end

local CHAIN = [[
local function same(row) return row end
return { group = "g", format = "json", views = {
  first = { from = "players", map = same },
  second = { from = "first", map = same },
  third = { from = "second", map = same },
} }]]

local function put(key, points) assert(players:put(key, { team = "red", points = points })) end

local function build(script)
  local job = assert(store:job(script))
  put("ana", 0)
  assert(job:wait())
  return job
end

local function write_chain()
  local path = directory .. "/chain.lua"
  local file = assert(io.open(path, "w"))
  assert(file:write(CHAIN) and file:close())
  return path
end

local function sums(count)
  local views = {}
  local function sum(player, view) view:emit(player.team, player.points) end
  for i = 1, count do views["report_" .. i] = { from = "players", sum = sum } end
  return { group = "reports", schema = 1, format = "json", views = views }
end

local function change_and_wait(job)
  for points = 1, CHANGES do
    put("ana", points)
    assert(job:wait())
  end
end

local figures = {}

-- The pauses differ, so that the puts do not keep step with a timer of the job.
local function mean_delay()
  local third, total = assert(store:kv("third", { format = "json" })), 0
  for n = 0, CHANGES do
    core.sleep_ms(PAUSE_MS + 7 * n)
    local began = core.monotonic_ms()
    put("ana", n + 1)
    while third:get("ana").points <= n do
      assert(core.monotonic_ms() - began < 60000, "the job does not run")
      core.sleep_ms(1)
    end
    if n > 0 then total = total + core.monotonic_ms() - began end -- The first waits for the start.
  end
  return total / CHANGES
end

function figures.delay()
  local path = write_chain()
  assert(build(path):close())
  local command = "echo $$; exec sediment run '%s' --store '%s/store' --follow --quiet"
  local pipe = assert(io.popen(command:format(path, directory)))
  local pid = pipe:read "*l"
  local ok, delay = pcall(mean_delay)
  os.execute("kill " .. pid)
  pipe:close()
  assert(ok, delay)
  return delay
end

-- The caller counts the syncs between the two marks, and divides them by the result.
function figures.waits()
  local job = build(write_chain())
  change_and_wait(job)
  assert(not io.open(directory .. "/BEGIN"))
  change_and_wait(job)
  assert(not io.open(directory .. "/END"))
  assert(job:close())
  return CHANGES
end

local function size_of_commits()
  local size = 0
  for _, segment in ipairs(assert(assert(store:topic "__consumer_offsets"):segments())) do
    size = size + segment.size
  end
  return size
end

function figures.bytes()
  local job = build(sums(20))
  local before = size_of_commits()
  change_and_wait(job)
  local bytes = size_of_commits() - before
  assert(job:close())
  return bytes / CHANGES
end

function figures.step()
  local job, longest = build(sums(1)), 0
  local report = assert(store:kv("report_1", { format = "json" }))
  for n = 1, UNREAD_KEYS do put("p" .. n, n) end
  core.sleep_ms(PAUSE_MS)
  repeat
    local began = os.clock()
    assert(job:run(0))
    longest = math.max(longest, os.clock() - began)
  until report:get("red").count > UNREAD_KEYS
  assert(job:close())
  return longest * 1000
end

print(figures[arg[2]]())
assert(store:close())
