-- Kills processes that write, rewrite and compact one shared table, while this one reads it
-- and follows its changes.
--     lua spec/kills/tables.lua KILLS [SEED]
package.path = "spec/support/?.lua;" .. package.path
local core = require "sediment.core"
local contents = require("state").contents
local support = require "support"

local wanted, seed = tonumber(arg[1]), tonumber(arg[2] or 1)
math.randomseed(seed)

-- Each counter only rises, and each value repeats its number, so that a torn one shows.
local WRITER = [[
math.randomseed(tonumber(arg[2]))
local store = assert(require("sediment").open(arg[1], { background = false }))
local topic, state = store:topic "t", assert(store:table("t", { shared = true }))
print "started"
io.flush()
for _ = 1, 1e6 do
  local key = "c" .. math.random(20)
  local value, offset = state:entry(key)
  local text = ("%d "):format((value or "0"):match "%d+" + 1):rep(math.random(100))
  local done, message, code = state:put(key, text, { if_offset = offset or false })
  assert(done or code == "conflict", message)
  assert(topic:append("k" .. math.random(3000), math.random(3) > 1 and text or nil))
  if math.random(20) == 1 then
    local batch, token = {}, ("%.0f"):format(topic:latest(0))
    for i = 1, 200 do batch[i] = { key = "b" .. i, value = token } end
    assert(topic:append_batch(batch, { partition = 0 }))
  end
  if math.random(400) == 1 then assert(store:maintain()) end
end]]

local path, store = support.begin {
  cleanup_policy = "compact", partitions = 3, segment_bytes = 100000, delete_retention_ms = 0,
  file_delete_delay_ms = 0,
}
local readers, counters, copies, watchers, watched = {}, { {}, {} }, {}, {}, {}

local function apply(copy, key, value)
  local old = key:find "^c" and copy[key]
  assert(not old or value:match "%d+" + 0 >= old:match "%d+" + 0, "a reported counter went back")
  copy[key] = value
end

local function open_readers(ordered)
  for r, from in ipairs { store, support.open(path, { readonly = true }) } do
    if readers[r] then assert(readers[r]:close()) end
    copies[r], watched[r] = {}, {}
    readers[r] = assert(from:table("t", {
      shared = true, ordered = ordered,
      on_change = function(key, value) apply(copies[r], key, value) end,
    }))
    watchers[r] = readers[r]:watch()
    for key, value in readers[r]:pairs() do watched[r][key] = value end
  end
end
open_readers(false)

local function poll(r, count)
  for _ = 1, count do
    local key, value, code = watchers[r]:poll(0)
    if not key then return assert(not value or r == 2 and code == "io", value) end
    apply(watched[r], key, value)
  end
end

local function is_copy(copy, state)
  local count = 0
  for key, value in pairs(copy) do
    if state:get(key) ~= value then return false end
    count = count + 1
  end
  return count == state:count()
end

-- These keys never change, and lie between those that do.
local fixed = {}
for i = 1, 300 do
  fixed[i] = ("k%df"):format(i * 10)
  assert(readers[1]:put(fixed[i], "fixed"))
end
table.sort(fixed)

local function check_page(state)
  local at, step = math.random(#fixed), math.random(2) == 1 and 1 or -1
  local last, count = fixed[at], 0
  for key, value in state:range { prefix = "k", after = last, reverse = step < 0, limit = 150 } do
    assert(key ~= last and (key > last) == (step > 0), "a range is out of order")
    if value == "fixed" then at = at + step end
    assert(value ~= "fixed" or key == fixed[at], "a range has missed a key")
    last, count = key, count + 1
  end
  assert(count == 150 or not fixed[at + step], "a range has ended early")
end

local is_ordered = false -- The writers never ask for the order, but maintain the tree.

-- The keys of a batch are in one partition, so their offsets show which batch they came from.
local function check_batch(state)
  local first, last = math.random(200), math.random(200)
  local _, earlier = state:entry("b" .. first)
  local _, later = state:entry("b" .. last)
  assert(not earlier or later and later - last >= earlier - first, "half of a batch is visible")
end

local function read_for(ms)
  local deadline = core.monotonic_ms() + ms
  while core.monotonic_ms() < deadline do
    local r, key = math.random(2), "c" .. math.random(20)
    local value = readers[r]:get(key) or "0 "
    local word = value:match "^%d+ "
    assert(value:gsub(word, "") == "", "a torn value")
    assert(tonumber(word) >= (counters[r][key] or 0), "a counter went back")
    counters[r][key] = tonumber(word)
    check_batch(readers[r])
    if is_ordered and math.random(10) == 1 then check_page(readers[r]) end
    if math.random(1000) == 1 then poll(r, math.random(300)) end
    if math.random(1000) == 1 then
      local changes, message, code = readers[r]:update()
      assert(changes or r == 2 and code == "io", message) -- It cannot finish a crashed swap.
    end
  end
end

local kills = 0
while kills < wanted do
  local writers = {}
  for i = 1, 3 do
    writers[i] = { support.launch(path .. i .. ".lua", WRITER, path, math.random(1e9)) }
    assert(writers[i][1]:read "*l" == "started")
  end
  for _, writer in ipairs(writers) do
    read_for(math.random(60))
    os.execute("kill -STOP " .. writer[2])
    for _ = 1, 100 do check_batch(readers[math.random(2)]) end
    os.execute("kill -KILL " .. writer[2])
    local output = writer[1]:read "*a"
    assert(output:find "status 137", output)
    writer[1]:close()
    kills = kills + 1
  end
  assert(store:topic("t"):roll "all")
  if not is_ordered and kills >= wanted / 3 then
    open_readers(true)
    is_ordered = true
  end
  local expected = contents(assert(store:table "t"))
  for r, state in ipairs(readers) do
    assert(state:update())
    poll(r, math.huge)
    assert(is_copy(copies[r], state), "on_change has missed a change")
    assert(is_copy(watched[r], state), "a watcher has missed a change")
    assert(contents(state) == expected, "the table differs from the log")
    assert(state:count() == select(2, expected:gsub("=", "")), "the count is wrong")
    if is_ordered then
      local count = 0
      for key, value in state:range() do count = count + (state:get(key) == value and 1 or 0) end
      assert(count == state:count(), "the tree differs from the slots")
    end
    assert(state:stats().note_code ~= "corrupt", state:stats().note)
  end
end
support.cleanup()
print(("tables: %d passed, 0 failed"):format(kills))
