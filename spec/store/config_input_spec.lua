local core = require "sediment.core"
local support = require "support"

describe("typed configs", function()
  after_each(function() support.cleanup() end)

  local function parse(name, value) return core.configs({ [name] = value })[name] end
  local function rejection(name, value) return support.raised(parse, name, value or 1) end
  local function saved(defaults) return support.open(nil, { defaults = defaults }):defaults() end

  it("are understood", function()
    for _, case in ipairs {
      { "retention.ms", 604800000, "7D", " 7 days\r\n", "1w", "604,800,000", "7\194\160d" },
      { "retention.ms", 5400000, "1h30m", "1H30M", "1 h 30 min", "1,5h", "5.4e6", "5_400_000" },
      { "retention.ms", -1, " -1 ", "Forever" },
      { "retention.bytes", 1e9, "1gb", "1 GB", "1000.0 MB" },
      { "retention.bytes", 2 ^ 30, "1Gi", "1 gib" },
      { "retention.bytes", 619800, "619.8 kB", "619,800" },
      { "retention.bytes", 1153433, "1.1MiB" },
      { "cleanup.policy", "compact,delete", "[compact,delete]", "Delete, COMPACT" },
      { "cleanup.policy", "compact,delete", { "compact", "delete" } },
      { "cleanup.policy", "", "[]", " " },
      { "min.cleanable.dirty.ratio", 0.5, " 0.5 ", "50%", "0,5" },
      { "message.timestamp.type", "LogAppendTime", "logappendtime " },
      { "preallocate", true, "True" },
    } do
      for i = 3, #case do assert.equal(case[2], parse(case[1], case[i]), case[i]) end
    end
    local store = support.open(nil, { options = { offsets_retention_minutes = "2 days",
      log_cleaner_io_max_bytes_per_second = "0.4 MB/s" } })
    assert.equal(2880, store:defaults()["offsets.retention.minutes"])
  end)

  it("are never guessed", function()
    assert.matches("minutes or months", rejection("retention.ms", "1M"))
    assert.matches("30d or 31d", rejection("retention.ms", "1 month"))
    assert.matches("GB .* GiB", rejection("retention.bytes", "1g"))
    assert.matches("thousands or decimals", rejection("retention.bytes", "1,500 MB"))
    for _, bad in ipairs { "1h30", "30m1h", "1h1h", "1 2", "1h-1m", "1gb", "1,00,000", "0.5ms" } do
      assert.matches("is not a number of milliseconds", rejection("retention.ms", bad))
    end
    for _, bad in ipairs { "[compact", "compact]", "compactdelete", "[compact,]" } do
      assert.matches("is not a list", rejection("cleanup.policy", bad))
    end
  end)

  it("have broker synonyms in defaults, with Kafka's precedence", function()
    local given = {}
    for _, step in ipairs { { "log.retention.hours", 7200000 }, { "log_retention_minutes", 120000 },
      { "log.retention.ms", 2 } } do
      given[step[1]] = 2
      assert.same({ ["retention.ms"] = step[2] }, saved(given))
    end
    given.retention_ms = 9
    assert.same({ ["retention.ms"] = 9 }, saved(given))
    assert.same({ ["retention.ms"] = -1, ["segment.ms"] = 5400000, ["segment.jitter.ms"] = 5,
      ["file.delete.delay.ms"] = 1000 }, saved { log_retention_hours = "-1", log_roll_hours = "90m",
      log_roll_jitter_ms = 5, log_roll_jitter_hours = 1, log_segment_delete_delay_ms = "1s" })
    local store = support.open(nil, { defaults = { retention_ms = 1, log_segment_bytes = 99 } })
    assert(store:unset_defaults { "log.retention.hours" })
    assert.same({ ["segment.bytes"] = 99 }, store:defaults())
  end)

  it("are portable between clusters only if Kafka 4 has them", function()
    for name, portable in pairs { ["message.timestamp.type"] = true, ["min.insync.replicas"] = true,
      ["message.format.version"] = false, ["confluent.tier.enable"] = false } do
      assert.equal(portable, require("sediment.topic.cluster_configs").is_portable(name), name)
    end
  end)

  it("get no suggestion with another meaning or unit", function()
    for _, name in ipairs { "min.message.bytes", "max.cleanable.dirty.ratio", "retention.days",
      "segment.mb", "compression.snappy.level", "delete.retention.bytes", "retention.s" } do
      assert.not_matches("did you mean", rejection(name))
    end
    assert.matches("retention.ms in milliseconds or with a unit", rejection "retention.hours")
    assert.matches("'retention.ms' in milliseconds", rejection "log.retention.hours")
    assert.matches("defaults=.*'segment.bytes'",
      support.raised(support.open, nil, { options = { ["log.segment.bytes"] = 99 } }))
    assert.matches("only to a Kafka cluster", rejection "min.insync.replicas")
    assert.matches("mean 'retention.ms'%?", rejection "retentionMs")
    assert.matches("mean 'segment.ms' or 'segment.bytes'", rejection "segmnet")
  end)
end)
