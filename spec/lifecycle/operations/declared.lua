-- A job that declares its tables and a window, and often starts again, killed or not. Its topics
-- are its own. A run that completes leaves the result of one uninterrupted run over all sales.
local Services = require "lifecycle.services"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"

local steps, remote = {}, {}

local START, SIZE, PRICE = 1500000000000, 3, 5 -- A sale is dated one millisecond after the last.

local function count(n) return (n or 0) + 1 end

local function script(request)
  local function close(key, n, start, _, db)
    assert(db.shop_closed:incr(key, n, { init = 0 }))
    assert(db.shop_kept:put(("%s@%d"):format(key, start - START), n))
  end
  return {
    group = "shop", topics = { "shop_sales" }, schema = request.schema,
    commit_every = request.commit_every, on_reset = function() end,
    tables = { shop_totals = {}, shop_closed = {}, shop_prices = {}, shop_kept = { keep = true } },
    windows = { shop_open = { size_ms = SIZE, grace_ms = 0, on_close = close } },
    on_record = function(record, db)
      assert(db.shop_totals:incr(record.key, tonumber(db.shop_prices:get "any"), { init = 0 }))
      db.shop_open:add(record.key, record, count)
    end,
  }
end

function remote.add_sales(worker, request)
  local store = worker.store()
  local topic = worker.must(store:topic("shop_sales", Services.LOG))
  if request.first == 0 then
    local prices = worker.must(store:kv "shop_prices")
    worker.must(prices:put("any", PRICE, { sync = true }))
    worker.must(prices:close())
  end
  for i, key in ipairs(request.keys) do
    worker.must(topic:append(key, "", { timestamp = START + request.first + i - 1, sync = true }))
  end
end

function remote.run_shop(worker, request)
  local job = worker.must(worker.store():job(script(request), { from = request.from }))
  worker.must(job:wait())
  worker.must(job:close())
  return true
end

local function expected(sales)
  local tables = { totals = {}, closed = {}, kept = {}, prices = { any = PRICE } }
  local watermark = #sales - 1 - (START + #sales - 1) % SIZE
  for i, key in ipairs(sales) do
    local start = i - 1 - (START + i - 1) % SIZE
    tables.totals[key] = (tables.totals[key] or 0) + PRICE
    if start < watermark then
      local name = ("%s@%d"):format(key, start)
      tables.closed[key], tables.kept[name] = count(tables.closed[key]), count(tables.kept[name])
    end
  end
  return tables
end

-- After a kill, a reader gets an error or at least the totals of the last complete run.
local function check_killed(world, sales)
  local log, sum = world:read_store("store").shop_totals, 0
  if log and log.is_refilling then return world:count("events", "unreadable tables of a job") end
  for _, total in pairs(log and log.values or {}) do sum = sum + tonumber(total) end
  if sum < (sales.completed or 0) * PRICE then fault("a partial total of %d can be read", sum) end
end

steps.declared_job = {
  weight = 3, creates = true, catches_up = true,
  draw = function(r)
    return {
      count = r:int(1, 6), process = draw.process(r), commit_every = r:pick { 1, 3, 100 },
      start = r:among("start of a declared job", { "resume", "from", "schema" }),
      crash = r:chance(0.5) and r:int(1, 14000) or nil,
    }
  end,
  run = function(world, step)
    world.stored.sales = world.stored.sales or { schema = 1 }
    local sales, keys = world.stored.sales, {}
    for i = 1, step.count or 1 do keys[i] = draw.KEYS[(#sales + i) % 2 + 1] end
    world:call(step.process, "add_sales", { first = #sales, keys = keys })
    table.move(keys, 1, #keys, #sales + 1, sales)
    if step.start == "schema" then sales.schema = sales.schema + 1 end
    local request = {
      schema = sales.schema, commit_every = step.commit_every,
      from = step.start == "from" and "earliest" or nil,
    }
    if not world:call(step.process, "run_shop", request, nil, step.crash) then
      return check_killed(world, sales)
    end
    sales.completed = #sales
    local logs = world:read_store "store"
    for name, values in pairs(expected(sales)) do
      local got, wanted = model.describe(logs["shop_" .. name].values), model.describe(values)
      if got ~= wanted then fault("shop_" .. name .. " has %s, not %s", got, wanted) end
    end
  end,
}

return { steps = steps, remote = remote }
