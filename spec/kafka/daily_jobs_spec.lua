local real = require "kafka.real"
local scripts = require "scripts"
local support = require "support"

describe("on a cluster", function()
  after_each(support.cleanup)

  it("the daily jobs work", function() require "daily_jobs"(real.PATH, real.fresh "jobs") end)

  it("dump skips many deleted keys", function()
    local name = real.fresh "deleted"
    assert(support.open(real.PATH):topic(name, { partitions = 2, cleanup_policy = "compact" }))
    local produce =
      scripts.sediment_command(".", "produce", name, "--store", real.PATH, "-K:", "-Z", "-q")
    scripts.shell("(seq -f %g:v 10000; seq -f %g: 3 10000) | (" .. produce .. ")")
    for _, option in ipairs { "--prefix=", "--at=2099-01-01" } do
      local result = { scripts.sediment(".", "dump", name, "--store", real.PATH, "-q", option) }
      assert.same({ "1\tv\n2\tv\n", "", 0 }, result)
    end
  end)

  it("produce streams, and records reads all partitions", function()
    local name, sum, counts = real.fresh "all", 0, {}
    local topic = assert(support.open(real.PATH):topic(name, { partitions = 2 }))
    for p = 0, 1 do
      local command =
        scripts.sediment_command(".", "produce", name, "--store", real.PATH, "-p" .. p)
      assert.matches("50,000 records", scripts.shell("seq 50000 | (" .. command .. ") 2>&1"))
    end
    for _, _, value, _, _, p in topic:records { partition = "all" } do
      sum, counts[p] = sum + tonumber(value), (counts[p] or 0) + 1
    end
    assert.same({ 50000 * 50001, 50000, 50000 }, { sum, counts[0], counts[1] })
    for _, words in ipairs {
      { "segments", name },
      { "compact", name },
      { "explain", name },
      { "erase", name, "k" },
      { "import", name, "." },
      { "metrics" },
      { "defaults" },
      { "report", "-o-" },
    } do
      words[#words + 1] = "--store=" .. real.PATH
      local _, stderr, status = scripts.sediment(".", (table.unpack or unpack)(words))
      assert.matches("Kafka cluster", stderr)
      assert.equal(1, status)
    end
  end)
end)
