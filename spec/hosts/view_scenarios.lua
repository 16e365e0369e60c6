-- Views under a scheduler. Each scenario gets `c`, as in queue_scenarios.lua.
local scenarios = {}

local READERS, SLOW_ONE_IN, SLOW_MS = 1000, 50, 5

local function equal(expected, found)
  if expected ~= found then error(("%s is not %s"):format(tostring(found), expected), 2) end
end

-- Every slow call outlasts a slice of the job, so the loop must get a turn before the next one.
-- The watcher can miss a single turn of the loop if HAProxy preempts it.
local function new_watcher(c)
  local watcher = { calls = 0, turns = 0, stalls = 0 }
  c.spawn(function()
    while not watcher.is_done do
      watcher.turns = watcher.turns + 1
      c.sleep(1)
    end
  end)
  function watcher.on_call()
    watcher.calls = watcher.calls + 1
    if watcher.calls % SLOW_ONE_IN ~= 0 then return end
    if watcher.turns == watcher.earlier_turns then watcher.stalls = watcher.stalls + 1 end
    watcher.earlier_turns, watcher.last_turns = watcher.last_turns, watcher.turns
    require("sediment.core").sleep_ms(SLOW_MS)
  end
  return watcher
end

local function script(edit, on_call)
  return { group = "shop", format = "json", schema = edit, views = {
    lines = { from = "orders", with = { "customers" }, map = function(order, view)
      on_call()
      return { name = view:get("customers", order.customer).name .. edit, amount = order.amount }
    end },
    spent = { from = "lines", sum = function(line, view) view:emit(line.name, line.amount) end },
  } }
end

function scenarios.views(c)
  local function open(name) return assert(c.store:kv(name, { format = "json" })) end
  local orders, customers, watcher = open "orders", open "customers", new_watcher(c)
  assert(customers:put("c", { name = "ana" }))
  for n = 1, READERS do assert(orders:put(n, { customer = "c", amount = 2 })) end

  local function check(job, name)
    assert(job:wait())
    equal(true, job:stats().complete)
    local spent = open "spent"
    equal(1, spent:count())
    equal(2 * READERS, spent:get(name).sum)
    assert(watcher.calls >= READERS, "the function was not called for every row")
    equal(0, watcher.stalls)
    watcher.calls = 0
  end
  local job = assert(c.store:job(script("", watcher.on_call)))
  check(job, "ana")
  assert(customers:put("c", { name = "bo" }))
  check(job, "bo")
  assert(job:close())

  job = assert(c.store:job(script("!", watcher.on_call)))
  check(job, "bo!")
  watcher.is_done = true
  assert(job:close())
end

-- Rows turn bad between two scripts. The job keeps going, so it sees their correction.
function scenarios.corrected_rows(c)
  local function open(name) return assert(c.store:kv(name, { format = "json" })) end
  local function start(schema)
    return assert(c.store:job { group = "g", schema = schema, format = "json", views = {
      prices = { from = "orders", with = { "rates" }, map = function(amount, view)
        return amount * view:get("rates", "EUR")
      end },
    } })
  end
  local orders, rates = open "orders", open "rates"
  assert(orders:put("a", 2) and rates:put("EUR", 3))
  local job = start(1)
  assert(job:wait() and job:close())
  assert(orders:put("a", "n/a") and rates:delete "EUR")
  job = start(2)
  equal("script", select(3, job:wait()))
  local prices = open "prices"
  equal(false, (pcall(prices.get, prices, "a")))
  assert(orders:put("a", 5) and rates:put("EUR", 4))
  for _ = 1, 2000 do
    if job:stats().state ~= "failed" then break end
    c.sleep(10)
  end
  assert(job:wait() and job:close())
  equal(20, prices:get "a")
end

function scenarios.failed_close(c)
  local store = c.store
  local function start(schema, f)
    return store:job { group = "g", schema = schema, views = { v = { from = "t", map = f } } }
  end
  assert(store:kv "t":put("a", "1"))
  local job = start(1, type)
  assert(job:wait() and job:close())
  job = start(2, error)
  equal("script", select(3, job:wait()))
  assert(store:close())
  equal(nil, (job:wait()))
end

return scenarios
