-- The script of the model test's job: each record is one step. It prints the time and the contents
-- that it expects after the commit.
local History = require "rules.history"
local calls = require "rules.calls"
local sediment = require "sediment"

local function use_clock(history)
  local open = sediment.open
  function sediment.open(path, options)
    options.clock, options.background = history.options.clock, false
    return open(path, options)
  end
end

-- Changes a key after the job has read and written it. The job must not overwrite that.
local function race(history, seed, coalesce)
  local state = history.state
  if seed % 2 == 0 then
    assert(state:incr("a/race", 1, { init = 0 }))
  else
    assert(history.store:transaction(function(tx)
      tx:put(state, "a/race", (tx:get(state, "a/race") or 0) + 1)
    end))
  end
  if coalesce then assert(state:put("a/race", 2)) end -- It replaces the write that has read.
  assert(history.others:put("a/race", 1000))
end

local function run_step(history, step)
  -- Without a checkpoint, a change to a key that the job writes later would be a conflict.
  if history.is_lasting and step.event == "writer" then step.event = "none" end
  history:disturb(step)
  assert(calls.is_kv(history.kind) or history.state:update())
  local before = history.oracle:copy()
  if step.is_nested then
    history:in_transaction(step, function(i)
      if i == step.event_at and step.event == "none" then history.now = history.now + 10000 end
    end, true)
  else
    history:directly(step)
  end
  if step.fails then history.oracle = before end
end

return function(seed, coalesce)
  local history, steps, done = History.new(seed), nil, 0
  use_clock(history)
  return {
    topics = { "t" }, exactly_once = true, dead_letter = "dead", commit_every = 7 + seed % 3 * 20,
    checkpoint = not history.is_lasting, -- With one, `get` has no short path.
    init = function(_, store)
      history:open(store, assert(sediment.open("store", {})), coalesce)
      steps = assert(store:topic("steps", {}))
    end,
    on_record = function(record)
      if record.value == "race" then return race(history, seed, coalesce) end
      if history.other:topic("steps"):latest() == done then
        history.oracle:commit()
        history.has_range = false
      end
      local step = history:draw()
      local ok, fault = pcall(run_step, history, step)
      if not ok then
        io.stderr:write(tostring(fault), " at step ", record.value, "\n")
        os.exit(3)
      end
      assert(not step.fails, "a failed record")
      done = done + (steps:append(nil, record.value) and 1)
      return true -- The model has checked each call that failed.
    end,
    on_done = function() io.write(calls.shown(history.now), "|", history:contents()) end,
  }
end
