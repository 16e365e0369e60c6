-- Fills the empty file system at DIRECTORY under a job with views, and frees it: before and in the
-- first build, while the job follows, in a scan, in the middle of a rebuild, and when the failure
-- of a row begins and ends.
--     views.lua DIRECTORY
local disk = require "disk"
local sediment = require "sediment"
local shop = require "shop"
local size_limits = require "sediment.job.output.size_limits"

local root = arg[1]
local BIG, OTHERS, STEP_MS, PATIENCE_MS = 900, 100, 25, 60000
math.randomseed(1)

local log = ""
require("sediment.scheduler").blocking.host.log = function(line) log = log .. line end
require("sediment.scheduler.service").blocked_ms = 0

local function fill()
  for _, size in ipairs { "256k", "4k" } do
    local dd = "sync -f '%s'; dd if=/dev/zero bs=%s >> '%s/filler' 2> /dev/null"
    disk.run(dd:format(root, size, root))
  end
end

-- The script calls this for each order. Btrfs finds more space after a while, so it fills again.
local rows, full_at, pause_at = 0, math.huge, nil
function package.loaded.on_row()
  rows = rows + 1
  if rows == pause_at then require("sediment.core").sleep_ms(STEP_MS) end
  if rows >= full_at and (rows - full_at) % 600 == 0 then fill() end
end

local store = assert(sediment.open(root .. "/s", { background = false }))
local inputs, version, job = shop.inputs(store), 1, nil
local function start() job = assert(store:job(shop.script(version, "require 'on_row'"))) end

-- Each of the customer's lines has the region, so they outgrow the space that is allocated ahead.
local function move_big_customer(letter)
  assert(inputs.customers:put(shop.BIG, { region = letter:rep(800) }))
end

local function await_failure()
  local done, message, code = job:wait()
  local stats = job:stats()
  assert(not done and stats.state == "retrying", "the job is " .. stats.state)
  assert(code == "disk_full" or code == "script", code)
  assert(message:lower():find "space" and log:find(message, 1, true), message)
end

local function make_room()
  full_at, log = math.huge, ""
  assert(os.remove(root .. "/filler"))
  disk.run(("sync -f '%s'"):format(root))
end

local function free()
  make_room()
  assert(job:wait(PATIENCE_MS))
  assert(job:stats().state == "running", job:stats().state)
end

local function free_and_check()
  free()
  shop.check(store, version, job:stats())
end

-- A slow row ends the step. Its commit saves the place of a rebuild or a scan.
local function step_until_rows(count)
  rows, pause_at = 0, count
  repeat assert(job:run(0)) until rows >= count
  full_at = rows + 1
end

shop.fill(inputs, BIG, OTHERS)
start()
fill()
await_failure()
assert(not job:stats().complete, "views that were never built are complete")
free_and_check()

for _ = 1, 500 do shop.change(inputs, BIG, OTHERS) end
move_big_customer "a"
full_at = rows + 1
await_failure()
assert(job:stats().complete, "the views are no longer complete")
free_and_check()

move_big_customer "b"
step_until_rows(150)
await_failure()
assert(select(2, shop.unfinished(store)), "no scan was interrupted")
free_and_check()

assert(job:close())
version = version + 1
start()
step_until_rows(BIG / 2)
await_failure()
assert(shop.unfinished(store) and not job:stats().complete, "no rebuild was interrupted")
assert(assert(store:kv "lines"):get "b1", "the view cannot be read")
free_and_check()

-- A first build presizes the view's table, and fills the memo's table after the last row. The first
-- case leaves room for some commits, but not for the presized table. The second leaves none for the
-- memo's table, and the job may finish without that.
local ROWS = 3000
local numbers = assert(store:kv "numbers")
for n = 1, ROWS do assert(numbers:put(n, tostring(n))) end
local TABLE_JOB = size_limits.TABLE_JOB
size_limits.TABLE_JOB = 50000
for _, case in ipairs {
  { name = "early", row = 1, room = "600K", bytes = 800, emits = 1 },
  { name = "late", row = ROWS, room = "0", bytes = 1, emits = 40 },
} do
  local name, calls = case.name, 0
  local function index(n, view)
    calls = calls + 1
    if calls >= case.row and (calls - case.row) % 1000 == 0 and full_at == 0 then fill() end
    if calls == case.row then disk.run(("truncate -s -%s '%s/filler'"):format(case.room, root)) end
    for _ = 1, case.emits do view:emit(n, { n, ("x"):rep(case.bytes) }) end
  end
  assert(job:close())
  local views = { [name] = { from = "numbers", index = index } }
  job, full_at = assert(store:job { group = name, format = "json", schema = 1, views = views }), 0
  local done, message = job:wait()
  assert(done and name == "late" or tostring(message):lower():find "space", message)
  assert(calls >= case.row, "no first build was interrupted")
  free()
  local count = 0
  for _, row in assert(store:kv(name, { format = "json" })):range() do
    count = count + 1
    assert(row[1] == count, "the index has a wrong row")
  end
  for _ in assert(store:kv(name .. ".memo")):range { prefix = "r" } do count = count + 1 end
  assert(count == 2 * ROWS and job:stats().failing_rows == 0, "the index or its memo lacks rows")
end

local amounts, padding_count = assert(store:kv "amounts"), 0

-- Each change gets a result that outgrows the space that is allocated ahead.
local function pad()
  padding_count = padding_count + 1
  return ("x"):rep(300000) .. padding_count
end

local function set_amount_and_fill(text)
  assert(amounts:put("b", text))
  fill()
  await_failure()
end

-- Returns the sum, or the message that its read raises.
local function read_total()
  local total = assert(store:kv("total", { format = "json" }))
  local is_read, result = pcall(total.get, total, "all")
  assert(total:close())
  return is_read and result.sum or result.message
end

local function expect_error(pattern)
  local result = read_total()
  assert(tostring(result):find(pattern), "the total is read as " .. result)
end

assert(job:close())
size_limits.TABLE_JOB = TABLE_JOB
assert(amounts:put("a", "1") and amounts:put("b", "2"))
job = assert(store:job { group = "amounts", format = "json", schema = 1, views = {
  total = { from = "amounts", sum = function(n, view) view:emit("all", n + 0) end },
  padding = { from = "amounts", map = pad },
} })
assert(job:wait())

set_amount_and_fill "3"
assert(read_total() == 3, "a healthy view is unreadable on a full disk")
free()
assert(read_total() == 4)

set_amount_and_fill "{}"
expect_error "^view total fails"
make_room()
assert(select(3, job:wait(PATIENCE_MS)) == "script")
expect_error "^view total fails on row 'b'"

set_amount_and_fill "4"
expect_error "^view total fails"
free()
assert(read_total() == 5, "a corrected view is unreadable")

-- This row is corrected before the job can save its failure.
set_amount_and_fill "{}"
expect_error "^view total fails"
make_room()
assert(amounts:put("b", "5"))
assert(job:wait(PATIENCE_MS))
assert(read_total() == 6, "a corrected view is unreadable")

assert(job:close() and #store:verify().problems == 0 and store:close())
print "the views are right"
