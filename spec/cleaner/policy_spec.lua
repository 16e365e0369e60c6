-- Policy scripts: what a script may decide of segments and keys, and what it may not.
local support = require "support"
local fixture = require "cleaner.policy_fixture"

local DAY = 86400000
local clean = fixture.clean
local scripted = fixture.scripted
local segment = fixture.segment
local stats = fixture.stats
local words = fixture.words

describe("a policy script", function()
  after_each(support.cleanup)

  describe("in the store", function()
    it("is put there, read back, listed, replaced and removed", function()
      local store = support.open()
      local one, two = "return { key = function() end }", "-- other\nreturn { segment = function() end }\n"
      assert.same({}, store:policies())
      assert.is_true(store:policy("one", one))
      assert.is_true(store:policy("a-2", two))
      assert.same({ "a-2", "one" }, store:policies())
      assert.equal(one, store:policy("one"))
      assert.is_true(store:policy("one", two))
      assert.equal(two, store:policy "one")
      assert.is_true(store:policy("one", false))
      assert.same({ nil, "not_found" }, { (store:policy "one"), (select(3, store:policy "one")) })
      assert.same("not_found", (select(3, store:policy("one", false))))
      assert.same({ "a-2" }, store:policies())
    end)

    it("is there for every process, after a reopening and in a backup", function()
      local topic, store = scripted "return { key = function() return 'keep' end }"
      local path, to = tostring(store):match "%((.*)%)", support.path()
      segment(topic, "a=1 a=2")
      assert(store:backup(to))
      store:close()
      for _, where in ipairs { path, to } do
        local again = support.open(where)
        assert.same({ "p" }, again:policies())
        local t = again:topic "t"
        assert.equal("p", t:config()["policy.script"])
        clean(t)
        assert.equal("a=1 a=2", words(t))
        assert.is_true(again:verify().ok)
        again:close()
      end
    end)

    it("is not removed while a topic has it, and must be there before one has", function()
      local topic, store = scripted "return { key = function() end }"
      local _, message, code = store:policy("p", false)
      assert.same({ "policy", true }, { code, message:find("topic 't'", 1, true) ~= nil })
      assert.same("not_found", (select(3, topic:alter { policy_script = "q" })))
      assert.same("not_found", (select(3, store:topic("u", { policy_script = "q" }))))
      assert(topic:alter({}, { "policy_script" }))
      assert.same({ value = "", source = "default" }, topic:describe()["policy.script"])
      assert.is_true(store:policy("p", false))
    end)

    it("is refused when it is no script, and what was there stays", function()
      local store = support.open()
      local good = "return { key = function() end }"
      assert(store:policy("p", good))
      local function refused(script, part)
        local ok, message, code = store:policy("p", script)
        assert.same({ nil, "policy" }, { ok, code })
        assert.truthy(message:find(part, 1, true), message)
      end
      refused("return {", "policy script p:1:")
      refused("", "it returns nil")
      refused("return {}", "neither segment")
      refused("return { keys = function() end }", "got keys")
      refused("return { key = 4 }", "key: function expected, got number")
      refused("error('\\1' .. 'no')", "no")
      refused("error({})", "an error that is not a string")
      refused(string.dump(assert(loadstring or load)(good)), "policy script")
      assert.equal(good, store:policy "p")
      refused("#!/usr/bin/lua\n" .. good, "no bytecode, byte order mark")
      refused("\239\187\191" .. good, "no bytecode, byte order mark")
      assert.same("too_large", (select(3, store:policy("p", good .. (" "):rep(65536)))))
      for _, name in ipairs { "", "a.b", "a/b", ("x"):rep(64) } do
        assert.truthy(support.raised(store.policy, store, name, good):find("its name must be 1 to 63", 1, true))
      end
      assert.truthy(support.raised(store.policy, store, "p", true):find("script: string expected", 1, true))
      assert.truthy(support.raised(store.policy, store, 1):find("name: string expected", 1, true))
    end)

    it("is not changed by a store that is read only", function()
      local topic, store = scripted "return { key = function() end }"
      local path = tostring(store):match "%((.*)%)"
      segment(topic, "a=1")
      store:close()
      local reader = support.open(path, { readonly = true })
      assert.same({ "p" }, reader:policies())
      assert.same("readonly", (select(3, reader:policy("p", "return { key = function() end }"))))
      assert.same("readonly", (select(3, reader:policy("p", false))))
    end)
  end)

  describe("for keys", function()
    it("keeps the last n records of each", function()
      local topic = scripted [[return { key = function(k)
        if k.key == "all" then return "keep" elseif k.key ~= "c" then return "keep", 2 end
      end }]]
      segment(topic, "a=1 c=1 a=2 all=1 b=1")
      segment(topic, "a=3 c=2 all=2")
      segment(topic, "a=4 b=2 all=3 c=3")
      local report = clean(topic)
      assert.equal("all=1 b=1 a=3 all=2 a=4 b=2 all=3 c=3", words(topic))
      assert.same({ 1, 0 }, { report.partitions, report.expired })
      segment(topic, "a=5 b=3")
      clean(topic)
      assert.equal("all=1 all=2 a=4 b=2 all=3 c=3 a=5 b=3", words(topic))
      assert.same({ 0, 0 }, { clean(topic).partitions, clean(topic).tombstones_removed })     -- nothing more to do
    end)

    it("is told what is known of the key, the active segment included", function()
      local topic = scripted [[return { key = function(k)
        local names = {}
        for name in pairs(k) do names[#names + 1] = name end
        table.sort(names)
        for i, name in ipairs(names) do names[i] = name .. "=" .. tostring(k[name]) end
        error(table.concat(names, " "), 0)
      end }]]
      topic:append("key", "12345", { timestamp = 5 })
      topic:roll()
      topic:append("key", nil, { timestamp = support.now - 7 })
      local _, message, code = topic:compact { force = true }
      assert.equal("policy", code)
      assert.equal(("t-0, the key of offset 1: policy script 'p': age=7 bytes=11 key=key now=%d offset=1 partition=0 records=2 " ..
                    "timestamp=%d tombstone=true topic=t"):format(support.now, support.now - 7), message)
    end)

    it("deletes by a tombstone at the end of the log, which everybody learns of", function()
      local topic, store = scripted [[return { key = function(k) if k.key:match "^s" and k.age > 1000 then return "delete" end end }]]
      local gone = {}
      segment(topic, "s1=x s2=x k=x s1=y")
      local view = store:table("t", { on_change = function(key, new) gone[#gone + 1] = key .. (new and "+" or "-") end })
      local consumer = store:consumer { topics = { "t" } }
      assert.equal(4, #consumer:poll())
      assert.equal(0, clean(topic).expired)
      support.now = support.now + 1001
      topic:append("s2", "again")
      gone = {}
      local report = clean(topic)
      assert.same({ 0, 1 }, { report.partitions, report.expired })
      assert.equal("s2=x k=x s1=y s2=again s1-", words(topic))       -- s1=x was superseded, s2 is young again
      assert.equal(2, view:update())
      assert.same({ "s2+", "s1-" }, gone)
      local records = consumer:poll()
      assert.same({ "s2", "s1", 2, support.now }, { records[1].key, records[2].key, #records, records[2].timestamp })
      assert.equal(0, clean(topic).expired)                           -- once is enough
      topic:roll()
      clean(topic)
      assert.equal("k=x s2=again s1-", words(topic))
      assert.equal(1, clean(topic, support.now + DAY).expired)        -- s2 by now
      assert.equal("k=x s2=again s2-", words(topic))
      assert.equal(5, stats(topic).purge_floor)
      consumer:close()
    end)

    it("decides of keys that are in the active segment alone", function()
      local topic = scripted "return { key = function(k) if k.age > 10 then return 'delete' end end }"
      topic:append("a", "1")
      support.now = support.now + 11
      topic:append("b", "1")
      assert.equal(1, clean(topic).expired)
      assert.equal("a=1 b=1 a-", words(topic))
    end)

    it("is asked by maintain each time, and by compact whatever the dirty ratio", function()
      local topic, store = scripted("return { key = function(k) if k.age > 10 then return 'delete' end end }",
        { min_cleanable_dirty_ratio = 1 })
      segment(topic, "a=1")
      assert.equal(0, store:maintain().expired)
      support.now = support.now + 11
      assert.equal(1, store:maintain().expired)
      assert.equal("a=1 a-", words(topic))
      topic:append("b", "1")
      support.now = support.now + 11
      assert.equal(1, topic:compact().expired)
    end)

    it("has a log rewritten when enough of it is superfluous", function()
      local topic = scripted("return { key = function() return 'keep', 2 end }", { min_cleanable_dirty_ratio = 0.5 })
      for i = 1, 4 do segment(topic, "a=" .. i) end
      for i = 1, 4 do segment(topic, "b" .. i .. "=1") end
      assert.equal(0, topic:compact().partitions)                     -- two of eight
      for i = 5, 15 do segment(topic, "a=" .. i) end
      assert.equal(1, topic:compact().partitions)                     -- thirteen of nineteen
      assert.equal("b1=1 b2=1 b3=1 b4=1 a=14 a=15", words(topic))
    end)

    it("does not decide of the topic's records that compaction would not touch", function()
      local topic = scripted("return { key = function() return 'compact' end }", { min_compaction_lag_ms = 1000 })
      segment(topic, "a=1 a=2")
      topic:append("a", "3")
      clean(topic)
      assert.equal("a=1 a=2 a=3", words(topic))
      support.now = support.now + 1001
      clean(topic)
      assert.equal("a=2 a=3", words(topic))                           -- the active segment stays, and does not count
    end)
  end)

  describe("never brings back what was deleted:", function()
    it("a tombstone stays as long as an older record of its key is kept", function()
      local topic = scripted([[return { key = function() return "keep", 3 end }]], { delete_retention_ms = 10 })
      segment(topic, "a=1 a=2 a-")
      clean(topic, support.now)
      clean(topic, support.now + 100)
      assert.equal("a=1 a=2 a-", words(topic))
      segment(topic, "a=3 a=4 a=5")
      clean(topic, support.now + 100)
      assert.equal("a=3 a=4 a=5", words(topic))
      segment(topic, "a-")
      clean(topic, support.now + 100)
      assert.equal("a=4 a=5 a-", words(topic))
    end)

    it("nor does a script that is taken away", function()
      local topic = scripted([[return { key = function(k) if k.key ~= "c" then return "keep" end end }]], { delete_retention_ms = 10 })
      segment(topic, "a=1 b=1 c=1")
      segment(topic, "a- b=2 c-")
      clean(topic, support.now)
      clean(topic, support.now + 100)
      assert.equal("a=1 b=1 a- b=2", words(topic))
      assert.equal(0, stats(topic).clean_offset)                      -- whoever cleans without the script begins at the start
      topic:alter { policy_script = "" }
      clean(topic, support.now + 200)
      assert.equal("b=2", words(topic))
      clean(topic, support.now + 300)
      assert.equal("b=2", words(topic))
    end)

    it("a key that is deleted and held, after any number of cleanings", function()
      local topic = scripted([[return {
        segment = function(s) if s.base_offset == 0 then return "keep" end end,
        key = function(k) if k.key == "a" then return "delete" end end,
      }]], { delete_retention_ms = 10 })
      segment(topic, "a=1 b=1 b=2")
      segment(topic, "a=2 c=1")
      for i = 1, 5 do
        clean(topic, support.now + i * 100)
        assert(topic:roll())
      end
      assert.equal("a=1 b=1 b=2 c=1 a-", words(topic))
      topic:delete_records(1)
    end)
  end)

  describe("for segments", function()
    local function deleted(config)
      config.cleanup_policy = "delete"
      return config
    end

    it("holds them against time and size, and so all that is newer", function()
      local hold = "return { segment = function(s) if s.base_offset == 1 then return 'keep' end end }"
      for _, limit in ipairs { { retention_ms = 10 }, { retention_bytes = 0, retention_ms = -1 } } do
        local topic, store = scripted(hold, deleted(limit))
        for i = 1, 4 do segment(topic, "a=" .. i) end
        support.now = support.now + 100
        assert.equal(1, topic:retain().segments)
        assert.equal("a=2 a=3 a=4", words(topic))
        assert(store:policy("p", "return { segment = function() end }"))         -- holds from the next one on
        assert.equal(3, topic:retain().segments)
      end
    end)

    it("holds the active one when that would be rolled to go", function()
      local topic, store = scripted("return { segment = function(s) return 'keep' end }", deleted { retention_ms = 10 })
      topic:append("a", "1")
      support.now = support.now + 100
      assert.same({ 0, "0" }, { topic:retain().segments, support.bases(topic) })
      assert(store:policy("p", "return { segment = function(s) assert(s.next_offset == 1 and s.size > 60 and s.index == 1) end }"))
      assert.equal(1, topic:retain().segments)
      assert.same({ 1, 1 }, { topic:earliest(), topic:latest() })
    end)

    it("deletes them when everything older has gone, and never the active one", function()
      local topic = scripted("return { segment = function(s) if s.base_offset ~= 2 then return 'delete' end end }",
        deleted { retention_ms = 1000 })
      for i = 1, 4 do segment(topic, "a=" .. i) end
      topic:append("a", "5")
      assert.equal(2, topic:retain().segments)
      assert.equal("a=3 a=4 a=5", words(topic))
      support.now = support.now + 1001
      topic:append("a", "6")
      assert.equal(2, topic:retain().segments)                        -- the third by its age, the fourth by the script
      assert.equal("a=5 a=6", words(topic))
    end)

    it("deletes them from a compacted topic as well, with their last values", function()
      local topic, store = scripted "return { segment = function(s) if s.base_offset == 0 then return 'delete' end end }"
      segment(topic, "a=1 b=1")
      segment(topic, "b=2")
      local view = store:table "t"
      assert.equal(2, view:count())
      assert.equal(1, store:maintain().segments)
      assert.equal("b=2", words(topic))
      view:update()
      assert.same({ nil, "2", 1 }, { view:get "a", view:get "b", view:count() })
    end)

    it("keeps them from compaction", function()
      local topic = scripted "return { segment = function(s) if s.base_offset == 2 then return 'keep' end end }"
      segment(topic, "a=1 b=1")
      segment(topic, "a=2 a=3")
      segment(topic, "a=4 a=5")
      clean(topic)
      assert.equal("b=1 a=2 a=3 a=5", words(topic))
      assert.equal("0 2 4 6", support.bases(topic))
    end)

    it("can leave them to compaction where retention would take them", function()
      local topic = scripted("return { segment = function(s) return 'compact' end }",
        { cleanup_policy = "compact,delete", retention_ms = 10 })
      segment(topic, "a=1 a=2")
      support.now = support.now + 100
      assert.equal(0, topic:retain().segments)
      clean(topic)
      assert.equal("a=2", words(topic))
      assert(topic:alter { cleanup_policy = "delete" })
      local _, message, code = topic:retain()
      assert.same({ "policy", true }, { code, message:find('returned "compact"', 1, true) ~= nil })
    end)

    it("is told what is known of each", function()
      local topic, store = scripted("return { segment = function(s) return 'keep' end }", deleted {})
      topic:append("a", "1", { timestamp = 5 })
      topic:append("a", "2", { timestamp = 9 })
      topic:roll()
      topic:append("a", "3", { timestamp = -1 })
      topic:roll()
      local sizes = {}
      for i, s in ipairs(topic:segments()) do sizes[i] = s.size end
      assert(store:policy("p", [[return { segment = function(s)
        if s.base_offset == 0 then return "delete" end
        local names = {}
        for name in pairs(s) do names[#names + 1] = name end
        table.sort(names)
        for i, name in ipairs(names) do names[i] = name .. "=" .. tostring(s[name]) end
        error(table.concat(names, " "), 0)
      end }]]))
      local _, message = topic:retain()
      assert.equal(("t-0, the segment at offset 2: policy script 'p': age=0 base_offset=2 index=1 log_size=%d next_offset=3 now=%d " ..
                    "partition=0 records=1 segments=1 size=%d state=dirty topic=t"):format(sizes[2], support.now, sizes[2]), message)
    end)

    it("is told as if those before it had gone", function()
      local topic = scripted("return { segment = function(s) return s.segments > 3 and 'delete' or 'keep' end }",
        deleted { retention_ms = 10 })
      for i = 1, 7 do segment(topic, "a=" .. i) end
      support.now = support.now + 100
      assert.equal(4, topic:retain().segments)
      assert.equal(0, topic:retain().segments)
      assert.equal("a=5 a=6 a=7", words(topic))
    end)

    it("has no say where records were deleted before the log start", function()
      local topic = scripted("return { segment = function(s) return 'keep' end }", deleted {})
      for i = 1, 3 do segment(topic, "a=" .. i) end
      topic:delete_records(2)
      assert.equal(2, topic:retain().segments)
      assert.equal("a=3", words(topic))
    end)
  end)

  it("has the library that it is said to have, the same on both Luas", function()
    local topic = scripted [[
      local t = { 3, 1, 2 }
      table.sort(t)
      assert(table.concat(t, ",") == "1,2,3")
      table.sort(t, function(a, b) return a > b end)
      table.insert(t, 0)
      table.insert(t, 1, 4)
      assert(table.concat(t, ",") == "4,3,2,1,0")
      assert(table.remove(t) == 0 and table.remove(t, 1) == 4 and table.concat(t, ",") == "3,2,1" and table.remove({}) == nil)
      assert(select("#", table.unpack(t)) == 3 and select(2, table.unpack(t)) == 2)
      local many = {}
      for i = 1, 1000 do many[i] = (i * 7919) % 1000 end
      table.sort(many)
      for i = 1, 1000 do assert(many[i] == i - 1) end
      assert(math.floor(1.5) == 1 and math.max(1, 2) == 2 and math.huge > 1)
      assert(("session:17"):match("^session:(%d+)$") == "17" and ("a.b"):find(".", 1, true) == 2 and ("x").rep == nil)
      return { key = function() end }]]
    segment(topic, "a=1 a=2")
    clean(topic)
    assert.equal("a=2", words(topic))
  end)

  it("goes by a model of its rules", function()
    for seed = 1, 12 do
      local drawn = seed
      local function draw(n)
        drawn = (drawn * 16807) % 2147483647
        return drawn % n + 1
      end
      local topic = scripted([[return { key = function(k)
        local kind = k.key:sub(1, 1)
        if kind == "n" then return "keep", 3 end
        if kind == "a" then return "keep" end
        if kind == "t" and k.age > 50 then return "delete" end
      end }]], { delete_retention_ms = 40, segment_bytes = 100000 })
      local log, state = {}, {}                                        -- every record; what a reader knows
      local closed = 0
      for _ = 1, 120 do
        support.now = support.now + draw(10)
        local what = draw(10)
        if what <= 7 then
          local key = ("nact"):sub(draw(4)):sub(1, 1) .. draw(3)
          local value = draw(4) > 1 and tostring(draw(1000)) or nil
          log[#log + 1] = { key = key, value = value, offset = topic:append(key, value), time = support.now }
          state[key] = value
        elseif what == 8 then
          topic:roll()
          closed = #log
        else
          clean(topic)
          for key in pairs(state) do
            local last
            for _, r in ipairs(log) do if r.key == key then last = r end end
            if key:sub(1, 1) == "t" and last.value and support.now - last.time > 50 then
              log[#log + 1] = { key = key, offset = false, time = support.now }
            end
          end
          for _, r in ipairs(log) do if r.value == nil then state[r.key] = nil else state[r.key] = r.value end end
        end
        local seen, there, versions = {}, {}, {}
        for offset, key, value in topic:records() do
          seen[key] = value
          there[offset] = true
        end
        assert.same(state, seen)                                       -- the last value of each key, and nothing that was deleted
        for i = closed, 1, -1 do
          local r = log[i]
          local rank, kind = (versions[r.key] or 0) + 1, r.key:sub(1, 1)
          versions[r.key] = rank
          if r.value and (kind == "a" or (kind == "n" and rank <= 3) or rank == 1) then assert.is_true(there[r.offset], r.key) end
        end
      end
    end
  end)
end)
