-- Kills and suspends processes that transfer money in transactions, beside readers that sum the
-- accounts, and beside compaction, retention and backups.
--     lua spec/kills/bank.lua KILLS [SEED]
package.path = "spec/support/?.lua;" .. package.path
local core = require "sediment.core"
local sediment = require "sediment"
local support = require "support"

local wanted, seed = tonumber(arg[1]), tonumber(arg[2] or 1)
math.randomseed(seed)

local PROCESSES, ACCOUNTS, BALANCE = 4, 20, 1000

-- Each process numbers its transfers in the table. Its event repeats the number and the amounts.
local TELLER = [[
math.randomseed(tonumber(arg[2]))
local store = assert(require("sediment").open(arg[1], { options = { linger_ms = 20 } }))
local accounts = assert(store:table("t", { shared = math.random(4) > 1 }))
local events, chatter = assert(store:topic "events"), assert(store:topic "chatter")
local acknowledged, teller = assert(io.open(arg[3], "w")), "teller " .. arg[4]
acknowledged:setvbuf "line"
local function transfer(tx)
  local from, amount = math.random(20), math.random(50)
  local to, serial = (from + math.random(19) - 1) % 20 + 1, (tx:get(accounts, teller) or 0) + 1
  tx:put(accounts, from, tx:get(accounts, from) - amount)
  tx:put(accounts, to, tx:get(accounts, to) + amount)
  tx:put(accounts, teller, serial)
  tx:append(events, teller, ("%d %d %d %d"):format(serial, from, to, amount))
  tx:append(chatter, nil, ("x"):rep(math.random(200) == 1 and 70000 or 100))
  for _ = 1, math.random(5000) == 1 and 5 or 0 do tx:append(events, "x", ("x"):rep(6e4)) end
  return serial
end
local function sum(tx)
  local total = 0
  for key = 1, 20 do total = total + tx:get(accounts, key) end
  return total
end
print "started"
io.flush()
while true do
  local _, serial = assert(store:transaction(transfer, { sync = math.random(20) == 1 }))
  acknowledged:write(("%d\n"):format(serial))
  local choice = math.random(400)
  if choice <= 20 then assert(select(2, assert(store:transaction(sum))) == 20000) end
  if choice > 380 then assert(chatter:append(nil, "plain", { sync = choice == 400 })) end
  if choice == 100 then store:maintain() end
  if choice % 8 == 0 then require("sediment.core").sleep_ms(1) end
end]]

local path = support.path()
local store = assert(sediment.open(path, { background = false }))
local topic = assert(store:topic("t", {
  cleanup_policy = "compact", partitions = 3, segment_bytes = 100000, file_delete_delay_ms = 0,
}))
assert(store:topic("events", { partitions = 2, segment_bytes = 1000000 }))
assert(store:topic("chatter", {
  segment_bytes = 200000, retention_bytes = 400000, file_delete_delay_ms = 0,
}))
local accounts = assert(store:table("t", { shared = true }))
for key = 1, ACCOUNTS do assert(accounts:put(key, BALANCE)) end

local acknowledged, kills, backups, suspensions = {}, 0, 0, 0

-- The events from `audited.next` on must lead from the audited balances to the store's.
local function audit(of, audited)
  local balances, events = {}, assert(of:topic "events")
  for key, value in pairs(audited.balances) do balances[key] = value end
  local next_offsets = {}
  for p = 0, 1 do
    for _, teller, text in events:records { partition = p, from = audited.next[p] } do
      local serial, from, to, amount = text:match "^(%d+) (%d+) (%d+) (%d+)"
      if serial then
        assert(tonumber(serial) == (balances[teller] or 0) + 1, "an event is missing or repeated")
        balances[teller] = tonumber(serial)
        balances[from], balances[to] = balances[from] - amount, balances[to] + amount
      end
    end
    next_offsets[p] = events:latest(p)
  end
  local state = assert(of:table "t")
  for key, value in pairs(balances) do
    assert(tonumber(state:get(key)) == value, key .. " disagrees with the events")
  end
  for key in state:pairs() do assert(balances[key], key .. " has no events") end
  for teller, serial in pairs(acknowledged) do
    assert((balances[teller] or 0) >= serial, "an acknowledged transfer is lost")
  end
  state:close()
  return { balances = balances, next = next_offsets }
end

local opening = { balances = {}, next = { [0] = 0, 0 } }
for key = 1, ACCOUNTS do opening.balances[tostring(key)] = BALANCE end
local audited = opening

local function back_up()
  local source = math.random(2) == 1 and store or assert(sediment.open(path, { readonly = true }))
  assert(source:backup(path .. "-backup"))
  if source ~= store then source:close() end
  local copy = assert(sediment.open(path .. "-backup", { background = false }))
  audited, backups = audit(copy, audited), backups + 1
  assert(copy:close())
  os.execute(("rm -r '%s-backup'"):format(path))
end

local function start(i)
  local file = path .. "-" .. i
  local pipe, pid = support.launch(file .. ".lua", TELLER, path, math.random(1e9), file, i)
  local line = pipe:read "*l"
  assert(line == "started", line)
  return { pipe = pipe, pid = pid, file = file, name = "teller " .. i }
end

local function kill(teller)
  os.execute("kill -KILL " .. teller.pid)
  local output = teller.pipe:read "*a"
  assert(output:find "status 137", output)
  teller.pipe:close()
  for serial in io.lines(teller.file) do acknowledged[teller.name] = tonumber(serial) end
  kills = kills + 1
end

local function sum(tx)
  local total = 0
  for key = 1, ACCOUNTS do total = total + tx:get(accounts, key) end
  return total
end

local tellers = {}
local function run()
  for i = 1, PROCESSES do tellers[i] = start(i) end
  while kills + PROCESSES < wanted do
    core.sleep_ms(math.random(20))
    local i = math.random(PROCESSES)
    if math.random(4) == 1 then
      os.execute("kill -STOP " .. tellers[i].pid)
      suspensions = suspensions + 1
    end
    assert(select(2, assert(store:transaction(sum))) == ACCOUNTS * BALANCE, "the total has changed")
    local teller = tellers[i]
    tellers[i] = nil
    kill(teller)
    tellers[i] = start(i)
    if kills % 20 == 10 then back_up() end
    if kills % 25 == 15 and topic:partitions() < 8 then
      assert(topic:alter { partitions = topic:partitions() + 1 })
    end
  end
end

local ok, failure = xpcall(run, debug.traceback)
for _, teller in pairs(tellers) do
  local was_killed, output = pcall(kill, teller)
  if not was_killed then ok, failure = false, output end
end
assert(ok, failure)

local transfers = 0
for key, value in pairs(audit(store, opening).balances) do
  if key:find "teller" then transfers = transfers + value end
end
assert(assert(store:maintain()).failed == 0 and #store:verify().problems == 0 and store:close())
support.cleanup()
print(("%d transfers, %d suspensions, %d backups"):format(transfers, suspensions, backups))
print(("bank: %d passed, 0 failed"):format(kills))
