-- A policy script that fails keeps everything.
local support = require "support"
local disk = require "disk"
local fixture = require "cleaner.policy_fixture"

local clean = fixture.clean
local scripted = fixture.scripted
local segment = fixture.segment
local stats = fixture.stats
local words = fixture.words

describe("a policy script", function()
  after_each(support.cleanup)

  describe("that fails", function()
    local FAILURES = {
      ["raises"] = { "error 'oops'", "policy script p:1: oops" },
      ["has a fault"] = { "local x = nil + 1", "attempt to" },
      ["never ends"] = { "while true do end", "more than 1000000 instructions" },
      ["takes too much memory"] = { "local t = {} for i = 1, 1e6 do t[i] = { i } end", "MiB of memory" },
      ["makes huge strings"] = { "local s = 'x' for i = 1, 60 do s = s .. s end", "MiB of memory" },
      ["matches for ever"] = { "string.find(('a'):format() .. string.format('%60s', 'b'), 'a-a-a-a-a-c')", "may take too long" },
      ["searches for ever"] = { "local s = 'a' for _ = 1, 15 do s = s .. s end s:find(s, 1, true)", "may take too long" },
      ["begins anew for ever"] = {
        "for _ in string.format('%99s', ''):gsub(' ', '%%0%%0%%0'):gmatch('^.-.-.-x') do end", "may take too long",
      },
      ["matches within matches"] = { "local function f(s) return (s:gsub('.', f)) end f 'ab'", "pattern matches are nested" },
      ["sorts long strings"] = { [[local s = "a" for _ = 1, 20 do s = s .. s end local t, other = {}, s .. "b"
        for i = 1, 20000 do t[i] = i % 2 == 0 and s or other end table.sort(t)]], "it ran for more than" },
      ["has lines in its message"] = { "error('one\\ntwo', 0)", "one two" },
      ["says another word"] = { "return 'remove'", "it returned 'remove'" },
      ["says no word"] = { "return 3", "it returned 'number'" },
      ["looks for files"] = { "return io.open('/etc/passwd')", "'io' is not defined" },
      ["looks for code"] = { "return require 'sediment'", "'require' is not defined" },
      ["catches errors"] = { "pcall(error)", "'pcall' is not defined" },
    }
    for what, failure in pairs(FAILURES) do
      it("and " .. what .. " keeps everything, and is reported", function()
        local script = ("return { key = function(k) %s end, segment = function(s) %s end }"):format(failure[1], failure[1])
        local topic, store = scripted(script, { cleanup_policy = "compact,delete", retention_ms = 10, min_cleanable_dirty_ratio = 0 })
        segment(topic, "a=1 a=2")
        support.now = support.now + 1000
        for _, act in ipairs { "retain", "compact" } do
          local ok, message, code = topic[act](topic)
          assert.same({ nil, "policy" }, { ok, code })
          assert.truthy(message:find(failure[2], 1, true), message)
          assert.truthy(message:find("^t%-0, the segment at offset 0: ") or message:find("^t%-0, the key of offset 1: "), message)
        end
        local report = store:maintain()
        assert.same({ 1, 1, 0 }, { report.failed, report.uncleanable, report.segments })
        assert.truthy(report.reason:find(failure[2], 1, true), report.reason)
        assert.same({ "policy", "policy" }, { stats(topic).uncleanable, stats(topic).retention_failed })
        assert.truthy(store:metrics():find("sediment_unretained_partitions 1", 1, true))
        assert.equal("a=1 a=2", words(topic))

        assert(store:policy("p", "return { key = function() end }"))
        assert.equal(0, store:maintain().failed)
        assert.same({}, { stats(topic).uncleanable, stats(topic).retention_failed })
      end)
    end

    it("has decided nothing: what it said before does not count", function()
      local topic = scripted([[return { key = function(k) if k.key == "z" then error "oops" end return "delete" end,
        segment = function(s) if s.base_offset > 2 then error "oops" end return s.base_offset == 0 and "delete" or "keep" end }]],
        { cleanup_policy = "compact,delete" })
      local big = ("k"):rep(50000)
      for i = 1, 40 do topic:append(big .. i, "v") end                -- more than is gathered at once
      topic:append("z", "v")
      for _ = 1, 5 do segment(topic, "a=1") end
      local log_end = topic:latest()
      assert.same("policy", (select(3, topic:compact { force = true })))
      assert.same("policy", (select(3, topic:retain())))
      assert.same({ 0, log_end }, { topic:earliest(), topic:latest() })
    end)

    it("gives up a key whose tombstone the topic does not take: the others go all the same", function()
      local topic = scripted "return { key = function(k) if k.key ~= 'x' then return 'delete' end end }"
      assert(topic:append(("k"):rep(5000), "v"))
      segment(topic, "a=1 x=1 x=2 b=1")
      topic:alter { max_message_bytes = 1000 }
      assert.same("too_large", (select(3, topic:compact { force = true })))
      local seen = {}
      for _, key, value in topic:records() do seen[key] = value or false end
      assert.same({ a = false, b = false, x = "2", [("k"):rep(5000)] = "v" }, seen)
      assert.equal(1, topic:segments()[1].records - 3)                -- x=1 has gone
    end)

    it("is missing: verify says so", function()
      local _, store = scripted "return { key = function() end }"
      os.remove(tostring(store):match "%((.*)%)" .. "/sediment.policy-p")
      support.damaged()
      local report = store:verify()
      assert.same({ false, "not_found" }, { report.ok, report.problems[1].code })
    end)

    it("keeps a number that is none", function()
      for _, number in ipairs { "0", "-1", "1.5", "'2'", "0/0" } do
        local topic = scripted("return { key = function() return 'keep', " .. number .. " end }")
        segment(topic, "a=1 a=2")
        assert.same("policy", (select(3, topic:compact { force = true })))
        assert.equal("a=1 a=2", words(topic))
      end
      local topic = scripted "return { key = function() return 'delete', 2 end }"
      segment(topic, "a=1 a=2")
      assert.truthy(select(2, topic:compact { force = true }):find('only "keep" can be returned with a count', 1, true))
    end)

    it("is damaged or missing on the disk: everything stays", function()
      local topic, store = scripted("return { key = function() return 'delete' end }",
        { cleanup_policy = "compact,delete", retention_ms = 10 })
      local file = tostring(store):match "%((.*)%)" .. "/sediment.policy-p"
      segment(topic, "a=1 a=2")
      support.now = support.now + 1000
      local bytes = disk.read(file)
      support.damaged()
      local bad = { bytes:gsub("delete", "keep"), bytes:sub(2), "", bytes:sub(1, -2) }
      for _, damaged in ipairs(bad) do
        disk.write(file, damaged)
        assert.same("policy", (select(3, topic:compact { force = true })))
        assert.same("policy", (select(3, topic:retain())))
        assert.equal("corrupt", (select(3, store:policy "p")))
        assert.is_false(store:verify().ok)
      end
      os.remove(file)
      local _, message, code = topic:retain()
      assert.same({ "policy", true }, { code, message:find("there is no policy script 'p'", 1, true) ~= nil })
      assert.equal("a=1 a=2", words(topic))
      disk.write(file, bytes)
      assert.equal(1, clean(topic).expired)
    end)

    it("is the name of a file", function()
      local _, message = support.open():policy("p", "sessions.lua")
      assert.equal("policy script 'p': the script itself is expected, not the name of its file", message)
    end)

    it("cannot reach another call's state, nor the program's", function()
      local topic, store = scripted "n = 0 return { key = function() n = n + 1 if n > 2 then error 'third' end end }"
      segment(topic, "a=1 b=1")
      for _ = 1, 3 do clean(topic) end                                 -- each run has a state of its own
      assert.is_nil(rawget(_G, "n"))
      for name in ("_G os debug load getmetatable setmetatable unpack"):gmatch "%S+" do
        assert(store:policy("p", "string.format = nil return { key = function() return " .. name .. " end }"))
        local _, message = topic:compact { force = true }
        assert.truthy(message:find("'" .. name .. "' is not defined", 1, true), message)
      end
      assert.equal("x", string.format("%s", "x"))
    end)
  end)
end)
