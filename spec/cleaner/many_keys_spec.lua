-- A script handles more keys than the dedupe buffer holds, in several passes.
local disk = require "disk"
local support = require "support"

local KEYS, VERSIONS = 200, 4

-- It fails on a key that it sees twice, or with other counts than were written.
local SCRIPT = [[
  local seen = {}
  return { key = function(k)
    assert(not seen[k.key], "asked twice")
    seen[k.key] = true
    assert(k.records == 4 or not STRICT, "wrong count")
    if tonumber(k.key) % 10 == 0 then return "delete" end
    return "keep", 2
  end }]]

for _, policy in ipairs { "compact", "delete" } do
  describe("a script with too many keys under cleanup.policy=" .. policy, function()
    local path, store, topic

    after_each(support.cleanup)

    local function begin(buffer, script)
      path = support.path()
      store = support.open(path, { options = { log_cleaner_dedupe_buffer_size = buffer } })
      assert(store:policy("p", script))
      topic = assert(store:topic("t", {
        cleanup_policy = policy, policy_script = "p", min_cleanable_dirty_ratio = 0,
      }))
      for version = 1, VERSIONS do
        for key = 1, KEYS do assert(topic:append(tostring(key), tostring(version))) end
        if version < VERSIONS or policy == "compact" then assert(topic:roll()) end
      end
    end

    local function clean()
      local report = assert(store:maintain())
      assert.equal(0, report.failed, report.reason)
      return report
    end

    -- The values of each key, with "-" for a tombstone.
    local function histories()
      local found = {}
      for key = 1, KEYS do found[key] = "" end
      for _, key, value in topic:records() do
        found[tonumber(key)] = found[tonumber(key)] .. (value or "-")
      end
      return found
    end

    local function assert_finished()
      for key, history in ipairs(histories()) do
        local deleted = policy == "compact" and "^4?%-$" or "^$"
        assert.matches(key % 10 == 0 and deleted or "^34$", history)
      end
    end

    for _, buffer in ipairs { 300, 10000 } do
      it(("judges each key once with %d bytes, as its dry run does"):format(buffer), function()
        local script = "local STRICT = true " .. SCRIPT
        begin(buffer, script)
        local loss = assert(topic:explain { script = script }).loss
        assert.is_nil(loss.failure)
        local removed = policy == "compact" and 420 or 440
        assert.same({ 20, 80, removed, 5 },
          { loss.keys, loss.key_records, loss.compacted, #loss.examples })
        local report = clean()
        assert.same({ 1, 20 }, { report.cleaned, report.expired })
        assert_finished()
      end)
    end

    it("asks about each segment once, and leaves those that the script keeps", function()
      begin(1000, [[
        local asked = 0
        return { key = function() return "keep", 1 end, segment = function()
          asked = asked + 1
          if asked == 1 then return "keep" end
        end }]])
      clean()
      for _, history in ipairs(histories()) do assert.equal("14", history) end
    end)

    it("cleans the other keys if it fails on some values", function()
      begin(1000, [[return { key = function(k)
        assert(k:value() and #k.key > 1)
        return "keep", 1
      end }]])
      assert.matches("9 of 200 keys", assert(store:maintain()).reason, 1, true)
      for key, history in ipairs(histories()) do
        assert.equal(key < 10 and "1234" or "4", history)
      end
    end)

    it("loses nothing that it keeps when it is killed between passes", function()
      begin(1000, "local STRICT = false " .. SCRIPT)
      -- The throttle keeps the run from ending before the kill.
      local command = disk.script(support.path() .. ".lua", [[
        local store = assert(require("sediment").open(arg[1], { background = false, options = {
          log_cleaner_dedupe_buffer_size = 1000, log_cleaner_io_max_bytes_per_second = 200000,
        } }))
        store:maintain()]])
      local function untouched()
        local count = 0
        for _, history in ipairs(histories()) do
          if history:find "^1234" then count = count + 1 end
        end
        return count
      end
      for _ = 1, 3 do
        local before = untouched()
        local child = assert(io.popen(("echo $$; exec %s '%s'"):format(command, path)))
        local pid = child:read "*l"
        for _ = 1, 2000 do
          if untouched() < before then break end
          disk.run "sleep 0.01"
        end
        disk.run("kill -KILL " .. pid)
        child:close()
        assert.is_true(untouched() > 0 and untouched() < before)
        for key, history in ipairs(histories()) do
          if key % 10 ~= 0 then assert.matches("34$", history) end
        end
      end
      clean()
      assert_finished()
    end)
  end)
end
