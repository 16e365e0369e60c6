local core = require "sediment.core"
local position = require "sediment.topic.position"

local function record(offset, value) return { offset = offset, value = value, timestamp = 1 } end

-- A letter is a record, "." an offset without one, and "_" an offset before the log start.
local function log_of(text, fields)
  local log = { start = #text:match "^_*", log_end = #text, reads = 0 }
  for name, value in pairs(fields or {}) do log[name] = value end
  function log.digest_at(offset)
    local value = text:sub(offset + 1, offset + 1)
    log.reads = log.reads + 1
    return value ~= "." and position.digest(record(offset, value)) or nil
  end
  return log
end

local function after(text, fields)
  local at = { offset = #text }
  for name, value in pairs(fields or {}) do at[name] = value end
  for i = 1, #text do
    position.remember(at, { position.fingerprint(record(i - 1, text:sub(i, i))) }, 0)
  end
  return at
end

local function yes() return true end

local ID, OTHER_ID = { topic_id = "aa" }, { topic_id = "bb" }

-- What has happened, the verdict, what was read, the log now, and further fields of both.
local HISTORIES = {
  { "nothing", "same", "abc", "abc" },
  { "appends", "same", "abc", "abcde" },
  { "retention before the last record", "same", "abc", "__cd" },
  { "retention of all that was read", "unknown", "abc", "___d" },
  { "the same with a topic id", "same", "abc", "___d", ID, ID },
  { "compaction of earlier records", "same", "abc", "..cd", nil, { may_have_gaps = true } },
  { "compaction of the last record", "unknown", "abc", "ab.d", nil, { may_have_gaps = true } },
  { "a gap that nothing explains", "rewound", "abc", "ab.d" },
  { "a truncation", "rewound", "abc", "ab" },
  { "a truncation and new records", "rewound", "abc", "abxy", ID, ID },
  { "a truncation after retention", "rewound", "abc", "_b" },
  { "a corrected reload that ends alike", "rewound", "abc", "axc" },
  { "a recreation", "replaced", "abc", "" },
  { "a recreation and other records", "replaced", "abc", "xyzw" },
  { "a recreation and the same records", "replaced", "abc", "abc", ID, OTHER_ID },
  { "a recreation whose records have expired", "replaced", "abc", "____", ID, OTHER_ID },
  { "an upgrade that reports topic ids", "same", "abc", "abc", nil, ID },
  { "a downgrade that reports none", "same", "abc", "abc", ID },
  { "nothing, before the first record", "unknown", "", "abc" },
  { "a truncation, without fingerprints", "rewound", "", "a", { offset = 2, topic_id = "aa" }, ID },
  { "the same without a topic id", "replaced", "", "a", { offset = 2 } },
  { "a purge of what was read", "same", "abc", "abcd", nil, { purge_floor = 2 } },
  { "a purge of what was not", "missed", "abc", "abc.e", nil, { purge_floor = 3 } },
  { "a purge that is accounted for", "same", "abc", "abc.e", { floor = 3 }, { purge_floor = 3 } },
  { "a long absence from a cluster", "missed", "abc", "abc.e", nil, { may_have_purged = yes } },
  { "a recreation and a purge", "replaced", "abc", "xyz.e", nil, { purge_floor = 3 } },
}

describe("a position", function()
  for _, row in ipairs(HISTORIES) do
    it(("is %s after %s"):format(row[2], row[1]), function()
      local at = after(row[3], row[5])
      assert.equal(row[2], position.check(at, log_of(row[4], row[6])))
      local decoded = position.decode(position.encode(at))
      assert.equal(row[2], position.check(decoded, log_of(row[4], row[6])))
    end)
  end

  it("has a fixed encoding", function()
    local at = { offset = 2 ^ 40, topic_id = "0a", floor = -1, fingerprints = {
      { offset = 3, digest = "ab" }, { offset = 6, digest = "cd" },
    } }
    assert.equal("1099511627776/0a/-1/3:ab,6:cd", position.encode(at))
    assert.same(at, position.decode "1099511627776/0a/-1/3:ab,6:cd")
    assert.equal("7///", position.encode { offset = 7 })
    for _, text in ipairs { "", "7", "7//", "x///", "7/// " } do
      assert.is_nil(position.decode(text))
    end
  end)

  it("keeps the first and the last record, and three that are spread between them", function()
    local list = after(("a"):rep(1000)).fingerprints
    assert.same({ 5, 0, 999 }, { #list, list[1].offset, list[5].offset })
    for i = 2, 5 do assert.is_true(list[i].offset - list[i - 1].offset < 600) end
  end)

  it("has the same digests on every Lua", function()
    for _, each in ipairs {
      { timestamp = -1 }, { key = "", timestamp = 0 }, { value = "", timestamp = 2 ^ 52 },
      { key = "a\0b", value = ("v"):rep(5000), timestamp = 1 },
      { key = "k", value = false, timestamp = 1 }, { timestamp = 1, headers = { { "h" } } },
    } do
      assert.equal(core.digest("", { each }, true), position.digest(each))
    end
  end)

  it("accepts a prefix of a digest", function()
    local at = after "a"
    at.fingerprints[1].digest = at.fingerprints[1].digest:sub(1, 8)
    assert.equal("same", position.check(at, log_of "a"))
    assert.equal("replaced", position.check(at, log_of "b"))
  end)

  it("reads no more records than it may", function()
    local log = log_of "abcde"
    assert.equal("same", position.check(after "abcde", log, 2))
    assert.equal(2, log.reads)
  end)
end)
