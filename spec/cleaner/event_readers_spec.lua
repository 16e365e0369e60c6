-- How jobs, queues and mirrors react when a script or `erase` removes events.
local disk = require "disk"
local logged = require "logged"
local scripts = require "scripts"
local sites = require "mirror.sites"
local support = require "support"

local CLOSED = 'return { key = function(k) if k:value() == "closed" then return "delete" end end }'
local REMOVED = "a policy script has removed records of topic 't' before the job read them"
local JOB = [[local job = { group = "j", topics = { "t" }, commit_every = 1, %s }
  local on_record = job.on_record
  function job.on_record(r, db)
    assert(not (r.value == "3" and os.remove "fail-once"))
    on_record(r, db)
  end
  return job]]
local JOBS = {
  table = [[tables = { counts = {} },
    on_record = function(r, db) db.counts:incr(r.key, 1, { init = 0 }) end]],
  window = [[windows = { w = { size_ms = "1h", grace_ms = "1s", on_close = function() end } },
    on_record = function(r, db) db.w:add(r.key, r, function(n) return (n or 0) + 1 end) end]],
}

describe("after a removal of events,", function()
  local path, store, topic

  before_each(function()
    support.now, path = os.time() * 1000, support.path()
    store = support.open(path)
    assert(store:policy("p", CLOSED))
    topic = assert(store:topic("t", { policy_script = "p" }))
  end)
  after_each(support.cleanup)

  local function put(text)
    for key, value in text:gmatch "(%w+)=(%w+)" do assert(topic:append(key, value)) end
  end

  for kind, body in pairs(JOBS) do
    describe("a " .. kind .. " job", function()
      local function run(...)
        local _, stderr, status = scripts.sediment(path .. "/..", "run", "job.lua", "--store", path,
          ...)
        return status, stderr:find(REMOVED, 1, true) ~= nil
      end

      local function is_undisturbed() assert.same({ 0, false }, { run() }) end

      before_each(function() disk.write(path .. "/../job.lua", JOB:format(body)) end)

      for place, unread in pairs { middle = "a=closed b=2", ["end"] = "b=2 a=closed" } do
        it("stops if a script took an unread record at the " .. place, function()
          put "a=1 b=1"
          is_undisturbed()
          put(unread)
          assert(topic:compact())
          assert.same({ 1, true }, { run() })
          assert.same({ 0, true }, { run "--keep-state" })
          put "b=3"
          assert.equal(0, (run()))
        end)
      end

      it("continues past an erased key, although the script has removed what it read", function()
        put "a=1 b=1 a=closed"
        is_undisturbed()
        put "b=2 x=2 b=3"
        assert(topic:compact().expired == 1 and topic:erase "x")
        is_undisturbed()
      end)

      it("misses nothing if its group is named", function()
        assert(topic:alter { retention_groups = "j" })
        put "a=1 b=1"
        is_undisturbed()
        put "a=closed b=2"
        assert.equal(0, topic:compact().expired)
        is_undisturbed()
        assert.equal(1, topic:compact().expired)
        put "b=3"
        is_undisturbed()
      end)

      it("does not stop for what was removed before it began", function()
        put "b=1 b=2 b=3 a=closed b=4 a=closed"
        assert(topic:compact())
        disk.write(path .. "/../fail-once", "")
        assert.equal(1, (run()))
        assert.equal(0, (run()))
        put "b=5"
        assert.equal(0, (run()))
      end)
    end)
  end

  it("a running job stops if a script takes a record ahead of it", function()
    local job = [[return { group = "j", topics = { "t" }, tables = { counts = {} },
      on_record = function(r, db)
        db.counts:incr(r.key, 1, { init = 0 })
        assert(r.value ~= "last", "the job has continued")
        if r.value ~= "remove" then return end
        local store = assert(require("sediment").open(%q, { background = false }))
        local t = store:topic "t"
        assert(t:append("a", "closed") and t:append("b", "last") and t:compact() and store:close())
      end }]]
    disk.write(path .. "/../job.lua", job:format(path))
    put "b=1"
    support.succeeded(scripts.sediment(path .. "/..", "run", "job.lua", "--store", path))
    put "b=remove"
    local _, stderr, status = scripts.sediment(path .. "/..", "run", "job.lua", "--store", path,
      "--follow")
    assert.equal(1, status)
    assert.matches(REMOVED, stderr, 1, true)
  end)

  for cause, remove in pairs {
    ["a policy script"] = function() assert(topic:compact()) end,
    erase = function() assert(topic:erase "a") end,
  } do
    it("a queue names " .. cause .. " as the cause of a loss", function()
      local queue = assert(store:queue("t", { group = "g" }))
      put "b=1"
      assert(queue:ack(assert(queue:take { timeout_ms = 0 })))
      assert(topic:alter { retention_groups = "" })
      put "a=closed b=2"
      remove()
      local lines = logged(function() assert(queue:take { timeout_ms = 0 }) end)
      assert.matches(cause .. " has removed them", table.concat(lines))
    end)

    it("a mirror continues after " .. cause .. " took its last record", function()
      local source, target = { store = store }, { store = support.open() }
      assert(target.store:topic("t", {}))
      put "b=1 a=closed"
      sites.mirror(source, target)
      remove()
      put "b=2"
      sites.mirror(source, target)
      assert.equal("b=1 a=closed b=2", sites.words(target))
    end)
  end
end)
