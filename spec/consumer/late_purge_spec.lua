-- A policy script can keep a tombstone below the purge floor, and purge it later.
local commands = require "commands"
local core = require "sediment.core"
local scripts = require "scripts"
local support = require "support"

local START = support.now

-- It keeps the history of a key for as many days as the key's name says, such as "keep5".
local HISTORY = [[return { key = function(k)
  if k.age < (tonumber(k.key:match "^keep(%d+)") or 0) * 86400000 then return "keep" end
end }]]

describe("a late purge", function()
  local directory, store, topic

  local function pass(days)
    for _ = 1, days do support.purge(topic) end
  end

  local function append(words)
    for key, sign in words:gmatch "(%w+)(%-?)" do
      assert(topic:append(key, sign == "" and "v" or nil))
    end
  end

  -- The tombstones are at the offsets 4 and 7, and the purge floor is 9.
  before_each(function()
    support.now = os.time() * 1000
    directory, store = commands.begin()
    assert(store:policy("history", HISTORY))
    topic = assert(store:topic("t", { cleanup_policy = "compact", policy_script = "history" }))
    append "keep9 keep5 a b keep9- c d keep5- e gone- last"
    pass(1)
    assert.equal(9, topic:stats().partitions[0].purge_floor)
  end)
  after_each(function()
    support.cleanup()
    support.now = START
  end)

  local function join(group) return assert(store:consumer { group = group, topics = { "t" } }) end

  local function poll(consumer, max)
    local records, _, code = consumer:poll { max = max }
    local keys = {}
    for i, record in ipairs(records or {}) do keys[i] = record.key end
    return code or table.concat(keys, " ")
  end

  local function paused_after(count, group)
    local consumer = join(group)
    assert.equal(count, #assert(consumer:poll { max = count }))
    return consumer
  end

  it("gives resync to a paused consumer until it seeks", function()
    local alone, member = paused_after(2), paused_after(2, "g")
    pass(5)
    assert.equal(9, topic:stats().partitions[0].purge_floor)
    assert.same({ "resync", "resync", "resync" }, { poll(alone), poll(member), poll(member) })
    assert(member:seek("t", 0, "earliest"))
    assert.equal("keep9 a b keep9 c d e last", poll(member))
  end)

  it("spares a consumer that has read the tombstone, or nothing, or begins later", function()
    local ahead, waiting = paused_after(8), join()
    assert.equal(0, waiting:position "t")
    pass(5)
    assert.same({ "e last", "keep9 a" }, { poll(ahead), poll(waiting, 2) })
    local late = paused_after(2)
    pass(1)
    assert.same({ "b", "b" }, { poll(waiting, 1), poll(late, 1) })
  end)

  it("spares a consumer that is only before an earlier one's tombstone", function()
    pass(5)
    local consumer = paused_after(5)
    pass(4)
    assert.equal("a b c d e last", poll(join()))
    assert.equal("d e last", poll(consumer))
  end)

  it("is reported although a later one has removed a tombstone that was read", function()
    local consumer = paused_after(6)
    pass(9)
    assert.equal("resync", poll(consumer))
  end)

  it("is reported if the script was removed first", function()
    local consumer = paused_after(2)
    assert(topic:alter { policy_script = "" })
    pass(1)
    assert.equal("resync", poll(consumer))
  end)

  it("is reported if a group holds the tombstone beyond the script's removal", function()
    local consumer = paused_after(2)
    assert(topic:alter { policy_script = "", retention_groups = { "slow" } })
    pass(1)
    assert(topic:alter { retention_groups = "" })
    pass(1)
    assert.equal("resync", poll(consumer))
  end)

  it("is reported to a group that was moved before it, but not after it", function()
    local function move(group)
      scripts.sediment(directory, "groups", group, "--seek", "2", "--topic=t", "--store=store")
    end
    move "before"
    pass(5)
    move "after"
    assert.same({ "resync", "a" }, { poll(join "before"), poll(join "after", 1) })
  end)

  it("is still reported in a backup, and in a store that imports it", function()
    pass(5)
    local function late_purges(of) return { core.late_purges(assert(of:topic "t"), 0, 0) } end
    local saved = late_purges(store)
    assert.is_true(saved[1] > 0)
    support.succeeded(scripts.sediment(directory, "backup", "saved", "--store", "store"))
    support.succeeded(
      scripts.sediment(directory, "import", "t", "saved/t-0", "--store", "imported"))
    assert.same(saved, late_purges(support.open(directory .. "/saved")))
    assert.same(saved, late_purges(support.open(directory .. "/imported")))
  end)

  it("is reported to a loop that reuses its record", function()
    for i = 1, 300 do append("row" .. i) end
    append "keep3 x"
    for i = 301, 600 do append("row" .. i) end
    append "keep3- gone- last"
    pass(1)
    local has_tombstone = false
    local ok, failure = pcall(function()
      for record in join():records { reuse = true } do
        if record.key == "x" then pass(2) end
        if record.key == "keep3" and not record.value then has_tombstone = true end
      end
    end)
    assert.is_true(has_tombstone or not ok and failure.code == "resync")
  end)

  it("does not count on a topic without a script", function()
    topic = assert(store:topic("plain", { cleanup_policy = "compact", delete_retention_ms = "3d" }))
    append "old a b old- c"
    assert(topic:roll() and topic:compact { force = true })
    assert(topic:alter { delete_retention_ms = "1d" })
    append "gone- last"
    pass(1)
    local consumer = assert(store:consumer { topics = { "plain" } })
    assert.equal("a", poll(consumer, 1))
    pass(3)
    assert.not_matches("old", support.words(topic:records()))
    assert.matches("c last$", poll(consumer))
  end)

  for kind, fields in pairs {
    ["without state"] = "",
    ["with a checkpoint"] = "checkpoint = true, rebuild = false,",
    ["with exactly-once output"] = "exactly_once = true,",
    ["with tables"] = "exactly_once = true, checkpoint = false,",
  } do
    describe("and a job " .. kind, function()
      -- The job fails at the key `stop`. Returns "paused", "done" or another failure.
      local function run(stop, ...)
        local _, message, status = commands.run(stop, "-q", ...)
        if status == 0 then return "done" end
        return message:match "paused" or message
      end

      before_each(function()
        assert(store:topic("out", { retention_ms = -1 }))
        commands.write(([[
          local stop, out = ...
          return { topics = { "t" }, commit_every = 1, %s
            init = function(_, store) out = store:topic "out" end,
            on_record = function(r)
              assert(r.key ~= stop, "paused")
              assert(out:append(r.key, r.value))
            end }]]):format(fields))
      end)

      it("stops the job that has paused before the tombstone", function()
        assert.equal("paused", run "a")
        pass(5)
        assert.matches("deletion", run "none")
        assert.equal("paused", run("c", "--keep-state"))
        assert.equal("done", run "none")
      end)

      it("spares the job that begins later", function()
        pass(5)
        assert.equal("paused", run "a")
        assert.equal("paused", run "d")
        pass(4)
        assert.equal("done", run "none")
      end)
    end)
  end
end)
