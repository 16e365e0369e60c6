-- A local store with the input topic t, and jobs over it whose log is kept instead of printed.
local Scheduler = require "sediment.scheduler"
local support = require "support"

local fixture = {}

function fixture.begin(config)
  fixture.path, fixture.store, fixture.input = support.begin(config or { retention_ms = -1 })
  fixture.log = ""
  function Scheduler.blocking.host.log(line) fixture.log = fixture.log .. line .. "\n" end
  return fixture.store, fixture.input
end

function fixture.cleanup()
  Scheduler.blocking.host.log = nil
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

function fixture.words(name) return support.words(assert(fixture.store:topic(name)):records()) end

function fixture.contents(name)
  local all = {}
  for _, key, value in assert(fixture.store:topic(name)):records() do all[key] = value end
  return all
end

return fixture
