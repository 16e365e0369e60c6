-- An exactly-once job that drops duplicates through a table, edits balances in another, and has
-- dead letters. Its topics are its own, so the maintenance, crashes and restores of all other steps
-- act on them between its runs. After every run they hold the result of one uninterrupted run over
-- the payments that it has committed.
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local SCRIPT = [[
local shared, schema, in_transaction = %s, %d, %s
local TABLE, LOG = { cleanup_policy = "compact" }, { cleanup_policy = "delete", retention_ms = -1 }
local store, seen, balances, totals
local function credit(balance, amount)
  balance = balance or { sum = 0 }
  balance.sum = balance.sum + amount
  return balance
end
return {
  topics = { "payments", seen = TABLE, balances = TABLE, totals = LOG, refused = LOG },
  from = { "payments" }, dead_letter = "refused",
  exactly_once = true, commit_every = 2, schema = schema,
  init = function(state, given)
    store, state.total, totals = given, 0, assert(given:topic "totals")
    seen = assert(store:table("seen", { shared = shared }))
    balances = assert(store:table("balances", { shared = shared, format = "json" }))
  end,
  on_record = function(record, state)
    local key, amount = record.key, tonumber(record.value)
    if not seen:add(record.value, "x") then return end
    if in_transaction then
      assert(store:transaction(function(tx)
        tx:put(balances, key, credit(tx:get(balances, key), amount))
      end))
    else
      assert(balances:put(key, credit(balances:get(key), amount)))
    end
    assert(totals:append(assert(seen:incr("count", 1, { init = 0 })), state.total + amount))
    assert(amount > 0, "refused")
    state.total = state.total + amount
  end,
}]]

function remote.pay(worker, payments)
  local config = { cleanup_policy = "delete", retention_ms = -1 }
  local topic = worker.must(worker.store():topic("payments", config))
  for _, p in ipairs(payments) do worker.must(topic:append(p.key, p.amount, { sync = true })) end
end

function remote.ledger_offset(worker)
  return worker.using("store", true, function(store)
    local offsets = (store:group "ledger" or { offsets = {} }).offsets
    return offsets.payments and offsets.payments[0].offset or 0
  end)
end

--- What the first `count` payments must have produced. An amount is also a payment's id.
local function expected(payments, count)
  local seen, sums, balances, totals, refused, total = {}, {}, {}, {}, {}, 0
  for i = 1, count do
    local key, amount = payments[i].key, payments[i].amount
    if amount < 0 then
      refused[#refused + 1] = key .. ":" .. amount
    elseif not seen[amount] then
      total, sums[key] = total + amount, (sums[key] or 0) + amount
      totals[#totals + 1] = #totals + 1 .. ":" .. total
      seen[amount], seen.count, balances[key] = "x", #totals, ('{"sum":%d}'):format(sums[key])
    end
  end
  return { seen = seen, balances = balances, totals = totals, refused = refused }
end

local function compare(world, payments, count)
  local logs = world:read_store "store"
  for name, wanted in pairs(expected(payments, count)) do
    local log, got = logs[name] or { records = {}, values = {} }, {}
    for i, r in ipairs(log.records) do got[i] = r.key .. ":" .. r.value end
    if name == "seen" or name == "balances" then got = log.values end
    if model.describe(got) ~= model.describe(wanted) then
      fault("the ledger's " .. name .. " has %s, not %s", model.describe(got),
        model.describe(wanted))
    end
  end
end

--- `payments` has a letter for each: n is new, d repeats the previous one, and r will be refused.
local function pay(world, step, all)
  local added = {}
  for kind in (step.payments or "n"):gmatch "." do
    local amount = kind == "r" and -world:unique() or world:unique()
    added[#added + 1] = kind == "d" and all[#all] or { key = step.key, amount = amount }
    all[#all + 1] = added[#added]
  end
  world:call(step.process, "pay", added)
end

local function start(world, step, schema, crash)
  disk.write(world:path "ledger.lua",
    SCRIPT:format(tostring(step.shared), schema, tostring(step.transaction)))
  return world:start_command({ "run", "ledger.lua", "--store", "store" }, crash)
end

steps.ledger = {
  weight = 4, catches_up = true,
  draw = function(r)
    local kinds = {}
    for i = 1, r:int(1, 6) do kinds[i] = r:pick { "n", "n", "d", "r" } end
    return {
      payments = table.concat(kinds), key = draw.key(r), process = draw.process(r),
      shared = r:chance(0.5) or nil, transaction = r:chance(0.5) or nil,
      discard = r:chance(0.2) or nil, crash = r:chance(0.4) and r:int(1, 5000) or nil,
    }
  end,
  run = function(world, step)
    world.stored.payments = world.stored.payments or {}
    local payments = world.stored.payments
    pay(world, step, payments)
    local done = world:finish_command(start(world, step, 1, step.crash))
    if done and step.discard and world:finish_command(start(world, step, 2), true) then
      fault "the ledger has replayed over its own tables"
    end
    compare(world, payments, done and #payments or world:call("observer", "ledger_offset"))
  end,
}

return { steps = steps, remote = remote }
