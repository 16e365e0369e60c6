-- A local store with the topic t, and queues on it whose log is kept instead of printed.
local jobs = require "job.fixture"
local support = require "support"

local fixture = { cleanup = jobs.cleanup, words = jobs.words }

function fixture.begin(config)
  fixture.store, fixture.topic = jobs.begin(config or {})
  fixture.path = jobs.path
  return fixture.store, fixture.topic
end

function fixture.log() return jobs.log end

function fixture.open(options, store)
  local given = { group = "g" }
  for name, value in pairs(options or {}) do given[name] = value end
  return assert((store or fixture.store):queue("t", given))
end

--- Appends each word as a key and its value.
function fixture.add(words, options)
  for word in words:gmatch "%S+" do assert(fixture.topic:append(word, word, options)) end
end

--- The values of a task, with "-" for a tombstone.
function fixture.values(task)
  local list = {}
  for i, record in ipairs(task and task.records or {}) do list[i] = record.value or "-" end
  return table.concat(list, " ")
end

function fixture.take(queue, max)
  local task, message = queue:take { max = max }
  assert(not message, message)
  return task
end

--- Takes and acknowledges all that is offered now, and returns the values.
function fixture.drain(queue, max)
  local list = {}
  for task in function() return fixture.take(queue, max) end do
    list[#list + 1] = fixture.values(task)
    assert(queue:ack(task))
  end
  return table.concat(list, " ")
end

--- The counts of queue:stats that are not 0, as "name=count ...".
function fixture.counts(queue)
  local stats, list = assert(queue:stats()), {}
  for name in ("backlog leased waiting delayed dead_letters expired lost resets"):gmatch "%S+" do
    if stats[name] ~= 0 then list[#list + 1] = ("%s=%d"):format(name, stats[name]) end
  end
  return table.concat(list, " ")
end

--- The records of queue:tasks, as "value:state ...".
function fixture.listed(queue, which)
  local list = {}
  for i, task in ipairs(assert(queue:tasks(which))) do list[i] = task.value .. ":" .. task.state end
  return table.concat(list, " ")
end

--- The result of queue:run or queue:cancel, as "state=count ...".
function fixture.changed(counts, message)
  local list = {}
  for name in ("ready delayed leased waiting dead"):gmatch "%S+" do
    if assert(counts, message)[name] ~= 0 then list[#list + 1] = name .. "=" .. counts[name] end
  end
  return table.concat(list, " ")
end

function fixture.pass(ms) support.now = support.now + ms end

return fixture
