-- A member has no partitions while its group rebalances. That must not pass for the end of the log.
local disk = require "disk"
local real = require "kafka.real"
local rebalance = require "kafka.rebalance"
local scripts = require "scripts"
local support = require "support"

describe("a read to the end as a member of a group", function()
  local directory, topic, store, name

  local function fill(options)
    topic, store, name = real.topic_of({}, { options = options })
    for i = 1, 3 do assert(topic:append(nil, "value " .. i)) end
  end

  before_each(function() directory = support.foreign():gsub("/$", "") end)
  after_each(function()
    real.close_all()
    support.cleanup()
  end)

  -- Runs a command that calls pause() at each record, and returns its output.
  local function across_rebalance(command)
    local pipe
    rebalance.stall(name, directory, function() pipe = io.popen(command .. " 2>&1") end)
    local output = pipe:read "*a"
    pipe:close()
    return output
  end

  it("outlasts a long rebalance in consumer:records", function()
    fill()
    local script = disk.script(directory .. "/read.lua", rebalance.pause(directory) .. ([[
      local store = assert(require("sediment").open(%q, %s))
      local consumer = assert(store:consumer { topics = { %q }, group = %q })
      for record in consumer:records() do pause() print(record.value) end
      print("done", store:close())
    ]]):format(real.PATH, rebalance.OPTIONS, name, name))
    assert.matches("value 3\ndone\ttrue", across_rebalance(script))
  end)

  it("outlasts a long rebalance in sediment run", function()
    fill()
    disk.write(directory .. "/client.properties", rebalance.PROPERTIES)
    disk.write(directory .. "/job.lua", rebalance.pause(directory) .. ([[
      return { topics = { %q }, group = %q, commit_every = 1,
        on_record = function(record) pause() print(record.value) end,
        on_done = function() print "done" end }
    ]]):format(name, name))
    local command = scripts.sediment_command(directory, "run", "job.lua", "--store", real.PATH,
      "--command-config", "client.properties")
    assert.matches("value 3\ndone\n", across_rebalance(command))
  end)

  it("resumes after a cooperative member was evicted", function()
    local STRATEGY = "partition.assignment.strategy"
    fill { [STRATEGY] = "cooperative-sticky", ["session.timeout.ms"] = 6000,
           ["max.poll.interval.ms"] = 6000 }
    -- A second member makes the rejoin last until its next heartbeat.
    local _, other_store, other = real.topic_of({},
      { options = { [STRATEGY] = "cooperative-sticky", ["heartbeat.interval.ms"] = 1000 } })
    local staying = assert(other_store:consumer { topics = { other }, group = name })
    local evicted = assert(store:consumer { topics = { name }, group = name })
    assert(real.await(60, function()
      disk.run "sleep 0.2"
      return (store:group(name) or {}).members == 1
    end))
    local last
    for record in evicted:records() do last = record.value end
    assert.equal("value 3", last)
    assert(staying:close())
  end)
end)
