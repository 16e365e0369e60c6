-- A kv, a queue, jobs and a row mirror resume from a released store; see write_application.lua.
local disk = require "disk"
local jobs = require "job.fixture"
local of = require "state"
local queues = require "queue.fixture"
local sediment = require "sediment"
local support = require "support"

local WRITTEN, MINUTE = 1700000002000, 60000

local function describe_fixture(archive)
  local directory, store, now

  local function open(name)
    return support.open(directory .. name, { clock = function() return now end })
  end

  before_each(function()
    jobs.begin()
    directory, now = support.foreign(), WRITTEN
    local extract = "tar --warning=no-timestamp -xzf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    disk.add_grace(directory .. "minutes.lua")
    store = open "store"
    jobs.store = store
  end)
  after_each(jobs.cleanup)

  it("has the keys and deadlines of its kv", function()
    local users = assert(store:kv "users")
    assert.equal("u2=Bo u3=Cy", of.contents(users))
    assert.equal(24 * 60 * MINUTE - 2000, users:ttl "u3")
    assert.same({}, store:verify().problems)
  end)

  it("delivers the kv's deletion to its job and its consumer, hours later", function()
    for _ = 1, 4 do
      now = now + 61 * MINUTE
      assert(store:maintain())
    end
    assert.equal(1, assert(jobs.drain(dofile(directory .. "copy.lua"))).records)
    assert.same({ u2 = "Bo", u3 = "Cy" }, jobs.contents "copy")
    local consumer = assert(store:consumer { group = "readers", topics = { "users" } })
    local records = assert(consumer:poll())
    assert.same({ 1, "u1" }, { #records, records[1].key, records[1].value })
    assert(consumer:close())
  end)

  it("offers each unfinished task at its time, and no expiry", function()
    local queue = assert(store:queue("tasks", { group = "workers" }))
    assert.equal("expiring lasting last", queues.drain(queue))
    for _, task in ipairs { "leased", "waiting", "delayed" } do
      now = now + MINUTE
      assert(store:maintain())
      assert.equal(task, queues.drain(queue))
    end
    assert(queue:close())
  end)

  it("offers no task that has expired since", function()
    now = now + 3 * MINUTE
    assert(store:maintain())
    local queue = assert(store:queue("tasks", { group = "workers" }))
    assert.equal("leased waiting delayed lasting last", queues.drain(queue))
    assert(queue:close())
  end)

  it("closes its open windows once", function()
    now = now + MINUTE
    assert(store:topic("visits"):append("c", "1"))
    assert.equal(2, assert(jobs.drain(dofile(directory .. "minutes.lua"))).records)
    assert.equal("a=3 b=1", jobs.words "totals")
  end)

  it("resumes its row mirror", function()
    local mirror = assert(sediment.mirror {
      source = open "source", target = store, topic = "events", target_topic = "rows",
      changelog = "debezium", source_id = "shop",
    })
    assert(mirror:wait() and mirror:close())
    assert.same({ ["2"] = '{"id":2,"name":"Bob"}' }, jobs.contents "rows")
    assert.equal(4, select(2, jobs.words("rows"):gsub("%S+", "")))
  end)
end

for _, archive in ipairs(disk.fixtures "application") do
  describe(archive, function() describe_fixture(archive) end)
end
