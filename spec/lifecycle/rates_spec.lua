-- The exchange rates of make demo through a hard life. It loads every 20th day, or all days if
-- RATES=all.
package.path = "examples/?.lua;" .. package.path
local Random = require "lifecycle.random"
local World = require "lifecycle.world"
local disk = require "disk"
local ecb = require "ecb"
local scripts = require "scripts"
local support = require "support"

local ALL = os.getenv "RATES" == "all"
local DAY_STEP, ROUNDS = ALL and 1 or 20, ALL and 40 or 6
local BITS = ALL and 17 or 15 -- A kill comes after at most 2^BITS function calls.
local USD_CRC32 = 1964097111

-- A run reads one partition after another, so the job orders a currency's records by time.
local JOB = [[
return {
  topics = { "rates" }, checkpoint = true, commit_every = 50,
  on_record = function(record, state)
    local known = state[record.key]
    if known and known.time > record.timestamp then return end
    state[record.key] = { rate = record.value, time = record.timestamp }
  end,
  on_done = function(state)
    for currency, known in pairs(state) do
      if known.rate then print(currency, known.rate) end
    end
  end,
}]]

local function parse(text)
  local rates, count = {}, 0
  for currency, rate in text:gmatch "(%u%u%u)%s+([%d.]+)" do
    rates[currency], count = rate, count + 1
  end
  return rates, count
end

describe("the exchange rates", function()
  local world, random, store, topic, deleter, kills

  local RUN = { "run", "latest.lua", "--store", "store" }
  local FOLLOW = { "run", "latest.lua", "--store", "store", "--follow" }
  local COPY = { "copy", "store", "rates", "copy" }

  local function load_days(days, first, last, quoted)
    for i = first, last do
      local day = days[i]
      support.now = day.ms
      for currency in pairs(quoted) do
        if not day.rates[currency] then assert(deleter:delete(currency)) end
      end
      for currency, rate in pairs(day.rates) do assert(topic:append(currency, rate)) end
      quoted = day.rates
    end
    return quoted
  end

  local function finish(process, name)
    if not world:finish_command(process) then kills[name] = kills[name] + 1 end
  end

  --- The job and the copy run while `work` does, and are killed at a random point or after it.
  local function disturb(work)
    local job = world:start_command(FOLLOW, random:magnitude(BITS))
    local copy = world:start_command(COPY, random:magnitude(BITS))
    work()
    finish(copy, "copy")
    job:signal "KILL"
    finish(job, "job")
  end

  local function compact()
    assert(topic:roll "all")
    assert(topic:compact { force = true })
  end

  local function live(days)
    local quoted = {}
    for round = 1, ROUNDS do
      local first = math.floor(#days * (round - 1) / ROUNDS) + 1
      if round == ROUNDS / 2 + 1 then assert(topic:alter { partitions = 5 }) end
      disturb(function()
        quoted = load_days(days, first, math.floor(#days * round / ROUNDS), quoted)
      end)
      finish(world:start_command(RUN, random:magnitude(BITS)), "job")
      finish(world:start_command(COPY, random:magnitude(BITS)), "copy")
      disturb(compact) -- This removes the tombstones of the previous round.
      -- Both catch up too rarely to see every tombstone.
      if round % 4 == 1 then
        world:command(COPY)
        world:command(RUN)
      end
    end
    support.now = support.now + 2 * 86400000
    disturb(compact)
  end

  before_each(function()
    world, random, kills = World.new { patience = 60 }, Random.new(1), { job = 0, copy = 0 }
    disk.write(world:path "latest.lua", JOB)
    store = support.open(world:path "store")
    topic = assert(store:topic("rates", {
      cleanup_policy = "compact", partitions = 3, partitioner = "crc32", segment_ms = "36500d",
      segment_bytes = "64KiB", message_timestamp_after_max_ms = "36500d",
    }))
    deleter = assert(store:table("rates", { shared = true }))
  end)

  after_each(function()
    deleter:close()
    support.cleanup()
    world:close()
  end)

  it("end as in make demo in a new table, dump, a killed job and a killed copy", function()
    local demo, status = scripts.run(scripts.root, "examples/rates.lua", world:path "demo")
    assert.equal(0, status, demo)
    local expected, count = parse(demo:match "one euro.*")
    assert.equal(29, count)

    local all, days = assert(ecb.days("examples/data/eurofxref-hist.csv.gz", -1)), {}
    for i = (#all - 1) % DAY_STEP + 1, #all, DAY_STEP do days[#days + 1] = all[i] end
    live(days)

    local dollar = {}
    for _, key, value, _, _, p in topic:records { partition = "all" } do
      assert(value, "the tombstone of " .. key .. " has not expired")
      dollar[p] = dollar[p] or key == "USD" or nil
    end
    assert.same({ [USD_CRC32 % 3] = true, [USD_CRC32 % 5] = true }, dollar)
    assert(kills.job > 2 * ROUNDS + 1 and kills.copy >= ROUNDS, "too few kills")

    for _, options in ipairs { {}, { shared = true } } do
      local state, rates = assert(store:table("rates", options)), {}
      for currency, rate in state:pairs() do rates[currency] = rate end
      assert(state:close())
      assert.same(expected, rates)
    end
    assert.same(expected, (parse(world:command { "dump", "rates", "--store", "store" })))
    assert.same(expected, (parse(world:command(RUN))))
    world:command(COPY)
    assert.same(expected, (parse(world:command { "dump", "rates", "--store", "copy" })))
    for _ = 1, 2 do world:command { "compact", "rates", "--roll", "--store", "copy" } end
    assert.same(expected, (parse(world:command { "dump", "rates", "--store", "copy" })))
    print(("%d days; killed: %d jobs, %d copies"):format(#days, kills.job, kills.copy))
  end)
end)
