-- The examples on 64-bit ids, NULLs, non-ASCII text and late events.
local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

local ID, EXAMPLES = "9223372036854775807", scripts.root .. "/examples/"
local RATES = "Date,USD,JPY,Übertragung\n2024-05-02,1.2,NULL," .. ID
  .. "\n2024-05-06,1.3,\\N,é\n2024-05-01,1.1,160,\n"
local LATE_DAY = "2024-05-03,1.9,160,\n"

describe("with awkward data,", function()
  local directory, store

  before_each(function()
    directory, store = commands.begin()
    support.now = sediment.now()
    commands.write(RATES, "früh.csv")
    commands.write(RATES .. LATE_DAY, "spät.csv")
  end)
  after_each(support.cleanup)

  local function run(name, ...)
    local output, status = scripts.run(directory, EXAMPLES .. name, "store", ...)
    assert.equal(0, status, output)
    return output
  end

  it("rates.lua keeps the newest rates", function()
    for _, file in ipairs { "früh.csv", "spät.csv" } do
      assert.matches("1 currencies\n +USD +1.3\n", run("rates.lua", file))
    end
  end)

  it("rates.lua applies a correction of the last day", function()
    run("rates.lua", "früh.csv")
    commands.write((RATES:gsub("1%.3", "1.35")), "neu.csv")
    assert.matches("corrected 2024%-05%-06: 1 rates.*USD +1.35\n", run("rates.lua", "neu.csv"))
    assert.not_matches("corrected", run("rates.lua", "neu.csv"))
  end)

  it("rates_cache.lua adds a late day to the history, but not to the cache", function()
    assert.matches(": 1.2 %(of 2024%-05%-02",
      run("rates_cache.lua", "früh.csv", "2024-05-03", "USD"))
    assert.matches("1 new days.*03: 1.9\ncache: 1 currencies, USD 1.3",
      run("rates_cache.lua", "spät.csv", "2024-05-03", "USD"))
    commands.write((RATES:gsub("1%.3", "1.35")), "neu.csv")
    local output, status = scripts.run(directory, EXAMPLES .. "rates_cache.lua", "store", "neu.csv")
    assert.same({ 1, "1.35, not 1.3" }, { status, output:match "1.35, not 1.3" })
  end)

  it("extremes.lua counts late days, and skips what is no rate", function()
    local function extremes(file)
      return (support.succeeded(
        scripts.sediment(directory, "run", EXAMPLES .. "extremes.lua", file, "--store=store")))
    end
    assert.matches("USD  high 1.3 ", extremes "früh.csv")
    assert(store:topic("history"):append_batch {
      { key = "USD" }, { key = "USD", value = "NULL" }, { value = "1" },
      { key = "円", value = " 2", timestamp = 0 }, { key = "JPY", value = "160", timestamp = 0 },
    })
    for _ = 1, 2 do
      assert.equal("JPY  high 160 on 1970-01-01  low 160 on 1970-01-01\n"
        .. "USD  high 1.9 on 2024-05-03  low 1.1 on 2024-05-01\n"
        .. "円  high 2 on 1970-01-01  low 2 on 1970-01-01\n", extremes "spät.csv")
    end
  end)

  it("sensors.lua keeps each sensor's newest reading", function()
    assert(store:topic("readings", { retention_ms = "1d", segment_ms = "1h" }):append_batch {
      { key = "Küche", value = "21" }, { key = "Küche", value = "5", timestamp = support.now - 1 },
      { key = ID, value = "60" }, { key = ID, value = "NULL" }, { key = ID }, { value = "1" },
    })
    local output = run "sensors.lua"
    for _, line in ipairs { "latest: Küche 21\n", ID .. " 60\n", "alarm: 36 readings" } do
      assert.matches(line, output)
    end
  end)

  it("consumer_offsets.lua lists the groups that are not deleted", function()
    commands.fill(2)
    for _, group in ipairs { "Büro", ID, "deleted" } do
      local consumer = assert(store:consumer { group = group, topics = { "t" } })
      assert(consumer:poll() and consumer:commit() and consumer:close())
    end
    assert(store:delete_group "deleted" and store:close())
    assert.equal(ID .. "\tt\t0\t2\t2\t0\t-\t-\nBüro\tt\t0\t2\t2\t0\t-\t-\n",
      run("consumer_offsets.lua"):match "\n(.*)")
  end)

  it("hand_over moves the records to a broker's directory and back", function()
    local topic = assert(store:topic("t", { retention_ms = -1, partitions = 3 }))
    assert(topic:append_batch({
      { key = "deleted", value = "1" }, { key = ID, value = "NULL" }, { key = ID }, { value = "" },
      { key = "円", value = "Zoë\0", timestamp = 0, headers = { { "größe", ID } } },
    }, { partition = 0 }))
    assert(topic:delete_records(1, 0) and store:close())
    local data = directory .. "/Büro logs"
    local identity = "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAg"
    for p = 0, 2 do
      scripts.shell("mkdir -p " .. scripts.quote(data .. "/t-" .. p))
      disk.write(data .. "/t-" .. p .. "/partition.metadata", identity)
    end
    disk.write(data .. "/meta.properties", "")
    disk.write(data .. "/.kafka_cleanshutdown", "")
    local function cat(...)
      return (support.succeeded(scripts.sediment(directory, "cat", "--json", ...)))
    end
    local function hand_over(way)
      local words = { EXAMPLES .. "hand_over", way, directory .. "/store", data, "t" }
      for i, word in ipairs(words) do words[i] = scripts.quote(word) end
      local command = "ONLY=inherited " .. table.concat(words, " ") .. " 2>&1"
      assert.matches("^3 partitions are in", scripts.shell(command))
    end

    local records = cat("t", "--store=store")
    assert.equal(4, select(2, records:gsub("\n", "")))
    hand_over "to"
    assert.equal(identity, disk.read(data .. "/t-0/partition.metadata"))
    assert.equal(records, cat("--partition", data .. "/t-0"))
    hand_over "back"
    assert.equal(records, cat("t", "--store=store"))
    support.succeeded(scripts.sediment(directory, "verify", "--store=store"))
  end)
end)
