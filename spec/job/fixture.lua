-- A local store with the input topic t, and jobs over it whose log is kept instead of printed.
local Retry = require "sediment.scheduler.retry"
local Scheduler = require "sediment.scheduler"
local service = require "sediment.scheduler.service"
local support = require "support"

local fixture = {}

local FIRST_MS, LONGEST_MS = Retry.first_pause_ms, Retry.longest_pause_ms
local BLOCKED_MS = service.blocked_ms

function fixture.begin(config)
  fixture.path, fixture.store, fixture.input = support.begin(config or { retention_ms = -1 })
  fixture.log = ""
  function Scheduler.blocking.host.log(line) fixture.log = fixture.log .. line .. "\n" end
  Retry.first_pause_ms, Retry.longest_pause_ms = 1, 8
  return fixture.store, fixture.input
end

function fixture.cleanup()
  Scheduler.blocking.host.log = nil
  Retry.first_pause_ms, Retry.longest_pause_ms = FIRST_MS, LONGEST_MS
  service.blocked_ms = BLOCKED_MS
  support.cleanup()
end

--- Adds the defaults of a job with its state in tables, and then `more`.
function fixture.script(fields, more)
  local script = { group = "g", topics = { "t" }, exactly_once = true, checkpoint = false }
  for _, given in ipairs { fields, more } do
    for name, value in pairs(given) do script[name] = value end
  end
  return script
end

--- Returns the job's stats at the end of its input, or its failure.
function fixture.drain(script, options)
  local job = assert(fixture.store:job(script, options))
  local done, message, code = job:wait(60000)
  assert(job:close())
  return done and job:stats(), message, code
end

function fixture.fails(code, pattern, ...)
  local done, message, got = fixture.drain(...)
  assert(not done and got == code and message:find(pattern), tostring(got) .. tostring(message))
end

--- Returns the transient failure of a job's first attempt, and closes the job before another.
function fixture.first_failure(script)
  local job = assert(fixture.store:job(script))
  service.blocked_ms = 0
  local done, message, code = job:wait()
  assert(not done and job:stats().state == "retrying", message)
  assert(job:close())
  return message, code
end

function fixture.conflicts(pattern, script)
  local message, code = fixture.first_failure(script)
  assert(code == "conflict" and message:find(pattern), code .. message)
end

function fixture.words(name) return support.words(assert(fixture.store:topic(name)):records()) end

function fixture.contents(name)
  local all = {}
  for _, key, value in assert(fixture.store:topic(name)):records() do all[key] = value end
  return all
end

return fixture
