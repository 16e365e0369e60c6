-- Transactions through the tables that the history has left open.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local handles = require "lifecycle.handles"
local model = require "lifecycle.model"

local steps, remote = {}, {}

--- Writes one key and deletes or writes another, with an event. Returns what it has read.
function remote.transact(worker, step)
  local store = worker.store()
  local state, handle = handles.open(worker, step)
  local events = worker.must(store:topic("transactions", { retention_ms = -1 }))
  local _, before = worker.must(store:transaction(function(tx)
    local value = handles.decode(tx:get(state, step.key))
    for key, written in pairs(step.writes) do
      if written then tx:put(state, key, handles.encode(handle, written)) end
      if not written then tx:delete(state, key) end
    end
    tx:append(events, nil, step.writes[step.key])
    return value
  end, { sync = step.sync }))
  return { before = before, after = handles.decode(state:get(step.key)) }
end

function remote.has_event(worker, step)
  local events = worker.store():topic "transactions"
  if not events or events:latest() == 0 then return false end
  for _, _, value in events:records { from = events:latest() - 1 } do
    if value == step.writes[step.key] then return true end
  end
  return false
end

local function allow_all(world, step)
  local allows = {}
  for key, value in pairs(step.writes) do
    local write = { topic = step.topic, table = step.table, process = step.process, key = key }
    allows[key] = handles.allow(world, write, value or nil)
  end
  return {
    now = world:time(step.process),
    append = function(r) return allows[r.key] ~= nil and allows[r.key].append(r) end,
  }
end

steps.transaction = {
  weight = 6,
  draw = function(r)
    return draw.keyed(r, {
      table = handles.draw_writable(r), other = draw.key(r), deletes = r:chance(0.3) or nil,
      sync = r:chance(0.3) or nil, crash = draw.crash(r, 11),
    })
  end,
  run = function(world, step, topic)
    if handles.justified(world, step, topic).raised then return "skipped" end
    step.writes = { [step.other or step.key] = not step.deletes and world:new_value() }
    step.writes[step.key] = world:new_value()
    local before = model.values(topic)[step.key]
    local result = handles.call(world, step, topic, "transact")
    if result then model.check_key(topic, "tx:get", step.key, result.before) end
    local written = {}
    for _, r in ipairs(world:observe(topic, allow_all(world, step))) do written[r.key] = true end
    local is_committed = world:call(step.process, "has_event", step)
    if result and not is_committed then fault("an acknowledged transaction has no event") end
    for key, value in pairs(step.writes) do
      if (written[key] or false) ~= is_committed then fault("a transaction is partly there") end
      if is_committed then model.promise(topic, key, value or nil) end
    end
    if result and result.after ~= step.writes[step.key] then
      fault("the table has %s after a transaction replaced %s", result.after, before)
    end
  end,
}

--- Sells a seat if its hold is live, and releases it otherwise. The hold may expire in mid-run.
function remote.settle_hold(worker, step)
  local store, must = worker.store(), worker.must
  -- With key.expiry, the background thread of a process with a later clock could delete the hold.
  local topic = must(store:topic("seats", { cleanup_policy = "compact", key_expiry = false }))
  if step.grow then must(topic:alter { partitions = topic:partitions() + 1 }) end
  worker.tables.seats = worker.tables.seats
    or { state = must(store:table("seats", { shared = true, ordered = true })) }
  local seats, hold, deadline = worker.tables.seats.state, "hold/" .. step.seat, worker.now + 1
  must(seats:put(hold, "anyone", { ttl = "1ms" }))
  must(seats:put(hold, "buyer", { keep_ttl = true }))
  local result = {}
  local done, message, code = store:transaction(function(tx)
    local buyer = tx:get(seats, hold)
    if step.expires then worker.now = deadline end
    tx:add(seats, "seat/" .. step.seat, buyer or "released")
    if buyer then tx:expire(seats, hold, false) end
    result.total, result.listed = tx:incr(seats, "total", 1, { init = 0 }), 0
    for _ in tx:range(seats, { prefix = "seat/" }) do result.listed = result.listed + 1 end
    result.has_bypassed = pcall(seats.put, seats, "seat/" .. step.seat, "bypass")
    if step.aborts and step.expires then return nil, "the hold has expired" end
    if step.aborts then tx:abort() end
  end)
  must(done or code == "aborted", message, code)
  if step.expires then result.has_revived = seats:put(hold, "late", { keep_ttl = true }) end
  result.owner = seats:get("seat/" .. step.seat)
  return result
end

steps.settle_hold = {
  weight = 3,
  draw = function(r)
    return draw.keyed(r, {
      expires = r:chance(0.5) or nil, aborts = r:chance(0.2) or nil, grow = r:chance(0.1) or nil,
      crash = draw.crash(r, 11),
    })
  end,
  run = function(world, step)
    if step.process == draw.SYSTEM_CLOCK then step.process = 1 end
    step.seat = world:new_value():sub(1, 20)
    local result = world:call(step.process, "settle_hold", step, nil, step.crash)
    world.now = world.now + 1
    if not result then return end
    local owner = not step.aborts and (step.expires and "released" or "buyer") or nil
    if result.has_bypassed then fault "a write has bypassed a transaction" end
    if result.has_revived then fault "keep_ttl has revived an expired key" end
    if result.owner ~= owner then fault("a seat is %s, not %s", result.owner, owner) end
    if result.total ~= result.listed or result.total <= (world.stored.seats or 0) then
      fault("a transaction counts %s seats and lists %s", result.total, result.listed)
    end
    if owner then world.stored.seats = result.total end
  end,
}

--- Reads a voucher, which `delete_records` may remove in mid-run, and marks it as redeemed.
function remote.redeem(worker, step)
  local store, must = worker.store(), worker.must
  local topic = must(store:topic("vouchers", { cleanup_policy = "compact,delete" }))
  local name = step.shared and "shared vouchers" or "vouchers"
  worker.tables[name] = worker.tables[name]
    or { state = must(store:table("vouchers", { shared = step.shared })) }
  local vouchers, runs = worker.tables[name].state, 0
  local offset, p = must(vouchers:put(step.voucher, "valid"))
  must(store:transaction(function(tx)
    local value = tx:get(vouchers, step.voucher)
    runs = runs + 1
    if step.deletes and runs == 1 then must(topic:delete_records(offset + 1, p)) end
    tx:put(vouchers, step.voucher, value and "redeemed" or "missing")
  end))
  return vouchers:get(step.voucher)
end

steps.redeem = {
  weight = 2,
  draw = function(r)
    return draw.keyed(r, {
      deletes = r:chance(0.6) or nil, shared = r:chance(0.5) or nil, crash = draw.crash(r, 11),
    })
  end,
  run = function(world, step)
    step.voucher = world:new_value():sub(1, 20)
    local result = world:call(step.process, "redeem", step, nil, step.crash)
    local expected = step.deletes and "missing" or "redeemed"
    if result and result ~= expected then fault("a voucher is %s, not %s", result, expected) end
  end,
}

return { steps = steps, remote = remote }
