-- What following tables and mirrors do after a failure whose cause can pass.
local exhaust = require "exhaust"
local fixture = require "job.fixture"
local new_loop = require "lifecycle.loop"
local sediment = require "sediment"
local support = require "support"

local LARGE = ("x"):rep(100000) -- It bypasses the append buffer, so a full disk rejects it.

describe("after a transient failure", function()
  local store, topic, scheduled, scheduler, turn, log, restore

  local function end_shortage()
    if restore then restore() end
    restore = nil
  end

  local function run_until(is_over)
    for _ = 1, 20000 do
      if is_over() then return end
      turn()
    end
    error(log)
  end

  local function assert_logged_once()
    local _, failures = log:gsub("; retrying\n", "")
    local _, recoveries = log:gsub("resumed", "")
    assert.same({ 1, 1 }, { failures, recoveries }, log)
  end

  local function is_retrying(work)
    return store:metrics():find(('sediment_retrying{work="%s"} 1'):format(work)) ~= nil
  end

  before_each(function()
    store, topic = fixture.begin { cleanup_policy = "compact" }
    scheduler, turn = new_loop()
    log = ""
    function scheduler.log(line) log = log .. line .. "\n" end
    scheduled = support.open(fixture.path, { scheduler = scheduler })
  end)
  after_each(function()
    end_shortage()
    fixture.cleanup()
  end)

  for _, shared in ipairs { false, true } do
    it("a table with shared = " .. tostring(shared) .. " repeats the call of on_change", function()
      local out, failures, is_full, seen = assert(store:topic("out", {})), 0, true, {}
      local followed = assert(scheduled:table("t", {
        follow = true, shared = shared,
        on_change = function(key)
          restore = is_full and exhaust.disk() or nil
          local done, message = out:append(key, LARGE)
          end_shortage()
          failures = failures + (done and 0 or 1)
          assert(done, message)
          seen[#seen + 1] = key
        end,
      }))
      assert(topic:append("a", "1") and topic:append("b", "2"))
      run_until(function() return failures > 3 end)
      assert.same({ "retrying", true }, { followed:stats().state, is_retrying "table" })
      is_full = false
      run_until(function() return followed:stats().state == "running" end)
      assert.same({ { "a", "b" }, false }, { seen, is_retrying "table" })
      assert_logged_once()
    end)
  end

  it("a table catches up, although its waiters had no descriptor either", function()
    local followed = assert(scheduled:table("t", { follow = true }))
    assert(topic:append("a", "1") and topic:roll() and topic:append("a", "2") and topic:roll())
    local renew
    restore, renew = exhaust.descriptors()
    run_until(function() return renew() or log ~= "" end)
    end_shortage()
    run_until(function() return followed:stats().state == "running" end)
    assert.equal("2", (followed:get "a"))
    assert_logged_once()
  end)

  it("a mirror resumes", function()
    local mirror = assert(sediment.mirror {
      source = scheduled, target = scheduled, topic = "t", target_topic = "copy",
      scheduler = scheduler,
    })
    run_until(function() return mirror:stats().success_ms end)
    assert(topic:append("a", LARGE))
    restore = exhaust.disk()
    run_until(function() return mirror:stats().errors > 3 end)
    end_shortage()
    assert.same({ "retrying", true }, { mirror:stats().state, is_retrying "mirror" })
    run_until(function() return mirror:stats().records == 1 end)
    assert.same({ "running", false }, { mirror:stats().state, is_retrying "mirror" })
    assert_logged_once()
  end)
end)
