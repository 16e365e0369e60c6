-- Mirrors, jobs, views and queues. Each scenario is called with a store, a topic and its name.
local host = require "scenarios.host"
local sediment = require "sediment"

local equal = host.equal
local eventually = host.eventually
local loop = host.loop
local open = host.open
local path = host.path
local start = host.start

local scenarios = {}

function scenarios.cluster_job(store, _, name)
  local job, message, code = store:job { group = name, topics = { name }, on_record = error }
  equal(nil, job)
  equal("unsupported", code)
  assert(message:find "sediment%.mirror", message)
end

-- Below a C function nothing can yield, so the calls block.
function scenarios.mirror(store, topic, name)
  rawset(io, "stderr", { write = function() end }) -- The way back retries until it has a source.
  local directory = os.tmpname()
  os.remove(directory)
  local here = assert(sediment.open(directory, { scheduler = loop.scheduler }))
  local options = { source = store, target = here, topic = name }
  local out = assert(sediment.mirror(options))
  local back = assert(sediment.mirror {
    source = directory, target = path, topic = name, target_topic = name .. "-back",
    source_id = "edge", scheduler = loop.scheduler,
  })
  for i = 1, 3000 do assert(topic:append_async(i, "v")) end
  assert(topic:flush())
  assert(out:wait())
  local standby = assert(sediment.mirror(options))
  assert(out:close())
  assert(topic:append("last", "v"))
  assert(standby:wait() and back:wait() and back:close())
  local count = 0
  for _ in assert(store:topic(name .. "-back")):records() do count = count + 1 end
  equal(3001, count)
  assert(here:close())
  eventually(function() return standby:stats().state == "stopped" end)
  os.execute(("rm -rf '%s'"):format(directory))
end

-- The job, and then its store, is closed while a record is half handled.
function scenarios.job_yields_across_close(store, topic, name)
  local held, is_holding
  local function open_job(on)
    local counts
    return assert(on:job {
      group = name, topics = { name }, exactly_once = true, checkpoint = false,
      init = function(_, own) counts = assert(own:kv(name .. "-counts")) end,
      on_record = function(record)
        assert(counts:incr("before", 1, { init = 0 }))
        is_holding = record.key == held
        eventually(function() return record.key ~= held end)
        assert(counts:incr("after", 1, { init = 0 }))
      end,
    })
  end
  local function hold(key, on)
    held, is_holding = key, false
    assert(topic:append_batch { { key = "a" }, { key = key }, { key = "z" } })
    local job = open_job(on)
    eventually(function() return is_holding end)
    return job
  end
  local function counted()
    local counts = assert(store:table(name .. "-counts"))
    equal(counts:get "before", counts:get "after")
    return tonumber((counts:get "after"))
  end

  local job = hold("first", store)
  local closed, is_closed = start(function() return job:close() end)
  equal(false, is_closed())
  held = nil
  equal(true, closed())
  equal("stopped", job:stats().state)
  assert(counted() >= 2)
  equal(counted(), job:stats().records)

  local other = open()
  job = hold("second", other)
  local standby = open_job(store)
  assert(other:close())
  held = nil
  eventually(function() return job:stats().state == "stopped" end)
  assert(standby:wait() and standby:close())
  equal(6, counted())
end

function scenarios.cluster_queue(store, _, name)
  local queue, message, code = store:queue(name, { group = name })
  equal(nil, queue)
  equal("unsupported", code)
  assert(message:find "mirror the topic", message)
end

for title, scenario in pairs(require "queue_scenarios") do
  scenarios[title] = function(store, topic, name)
    scenario {
      store = store, topic = topic, name = name, path = path, lua = arg[-1], open = open,
      spawn = loop.spawn, sleep = loop.sleep,
    }
  end
end

function scenarios.views(store)
  require("view_scenarios").views { store = store, spawn = loop.spawn, sleep = loop.sleep }
end

function scenarios.corrected_rows(store)
  require("view_scenarios").corrected_rows { store = store, sleep = loop.sleep }
end

function scenarios.failed_close(store) require("view_scenarios").failed_close { store = store } end

return scenarios
