-- Decides whether a call of a script's function has failed, although it has returned.
--
-- Lua cannot show whether a script has looked at the result of a write. So a function in which one
-- has failed must return `true` to say that it has handled that. Otherwise this module raises an
-- error in its place, and the job goes on as after any other.
local bypass = require "sediment.base.bypass"
local check = require "sediment.base.check"
local core = require "sediment.core"
local is_condition = require("sediment.transaction.unchecked_errors").is_condition
local job_script = require "sediment.job.script"
local mistakes = require "sediment.base.mistakes"
local transient = require "sediment.base.transient"
local usage = require "sediment.base.usage"
local watched_writes = require "sediment.base.watched_writes"

local UNHANDLED = "%s failed: %s; return true if the function has handled that"
local OWN_HANDLE = "a write to '%s' through the program's own handle bypasses exactly_once; "
  .. "declare it in `tables`, or open it through the store that init gets"
local OWN_INPUT = "the job writes to topic '%s', which it reads because the script has no `from`; "
  .. "list its input topics in `from`"

---@class sediment.job.script_calls: sediment.write_watcher
---@field run sediment.job.run
---@field implied_inputs table<string, true> the topics that it reads only for lack of `from`
---@field store? any the one whose direct writes are watched
---@field life table of that
---@field is_local boolean
---@field is_exactly_once boolean
---@field is_calling boolean between `enter` and `leave`
---@field epoch integer of base/bypass.lua, at `enter`
---@field since integer the checkpoint of base/transient.lua, likewise
---@field failure string|false of the first write that has failed in the present call
---@field mistake string|false stops the job, even if the script has caught its error
---@field files sediment.job.opened_files|false if the present record has opened an output pipe
local ScriptCalls = {}
ScriptCalls.__index = ScriptCalls

-- A job's only topic is its input with or without `from`.
local function implied_inputs(script)
  local names = {}
  if script.from or script.views or #script.reads == 1 then return names end
  for _, name in ipairs(script.reads) do names[name] = true end
  return names
end

-- An exactly-once job has a store of its own, whose outbox reports to `note_failure`.
local function watched_store(script, options, host)
  if script.views then return nil end
  if script.exactly_once then return host.program_store end
  return options.store
end

--- Set `run` before the first call.
---@param script table
---@param options sediment.job.options
---@param host sediment.job.host
---@return sediment.job.script_calls
function ScriptCalls.new(script, options, host)
  local self = setmetatable({
    implied_inputs = implied_inputs(script), store = watched_store(script, options, host),
    is_exactly_once = script.exactly_once == true, is_calling = false, failure = false,
    mistake = false, files = false, epoch = 0, since = 0,
  }, ScriptCalls)
  if host.offer_pipes and not script.views then host.offer_pipes(self) end
  if not self.store then return self end
  self.is_local = check.is_local(self.store)
  self.life = (self.is_local and core or require "sediment.kafka.core").life(self.store)
  self.is_guard = self.is_exactly_once or next(self.implied_inputs) ~= nil
  return self
end

-- ---- during a call ----

--- Call it before one or more calls of the script.
function ScriptCalls:enter()
  self.failure, self.mistake = false, false
  self.epoch, self.since = bypass.epoch, transient.checkpoint()
  if self.is_calling then return end
  self.is_calling = true
  if not self.store then return end
  watched_writes.add(self.life, self)
  if self.is_guard and self.is_local then core.guard_writes(self.store, true) end
end

local function release_pipes(self)
  local files = self.files --[[@as sediment.job.opened_files]]
  self.files = false
  files:release_pipes(self)
end

function ScriptCalls:leave()
  if not self.is_calling then return end
  self.is_calling = false
  if self.files then release_pipes(self) end
  if not self.store then return end
  watched_writes.remove(self.life, self)
  if self.is_guard and self.is_local then core.guard_writes(self.store, false) end
end

-- While a function yields, the rest of the program runs. A function can also reach the program's
-- callbacks, and the library's own writes.
local function is_scripts_write(self, name)
  if name and name:sub(1, 2) == "__" then return false end
  if bypass.is_suspended_since(self.epoch) then return false end
  local is_script_running = self.run.host.is_script_running
  return not is_script_running or is_script_running()
end

local function reject(self, problem)
  self.mistake = mistakes.note(problem)
  usage.raise(problem)
end

--- Returns whether a record has opened the new output pipe. Until that record ends, the pipe has
--- no output of earlier ones, so its failure concerns only that record.
---@param files sediment.job.opened_files
---@return boolean
function ScriptCalls:adopt_pipe(files)
  if not (self.is_calling and self.run.calling and is_scripts_write(self)) then return false end
  self.files = files
  return true
end

--- The command may reject this record every time, so the job stops before it.
---@param message string
function ScriptCalls:note_failed_pipe(message) self.mistake = self.mistake or message end

--- Raises if the job would read what it is about to write.
---@param name string
function ScriptCalls:check_output(name)
  if self.implied_inputs[name] then reject(self, OWN_INPUT:format(name)) end
end

---@param name string
function ScriptCalls:check_write(name)
  if not is_scripts_write(self, name) then return end
  if self.is_exactly_once then reject(self, OWN_HANDLE:format(name)) end
  self:check_output(name)
end

--- Returns the text of a failed write, or nil if it only reports the outcome of a condition.
---@param method string
---@param name? string of its topic
---@param message string
---@param code? string
---@return string?
function ScriptCalls:note_failure(method, name, message, code)
  -- A transaction reports only its failures, and a conflict may also mean that a write has starved.
  local is_outcome = method ~= "transaction" and is_condition(method, code)
  if is_outcome and not transient.is(message, self.since) then return nil end
  local call = name and ("%s in topic '%s'"):format(method, name) or "a " .. method
  local failure = UNHANDLED:format(call, message)
  self.failure = self.failure or failure
  return failure
end

---@param method string
---@param name? string
---@param message string
---@param code? string
function ScriptCalls:note_write(method, name, message, code)
  if is_scripts_write(self, name) then self:note_failure(method, name, message, code) end
end

-- ---- after a call ----

-- A replay repeats calls that were committed, and drops their output.
local function fail(self, message)
  if not self.run.replay then error(message, 0) end
end

-- Takes the first result of a function.
local function check_writes(self, result)
  if self.mistake then error(self.mistake, 0) end
  local failure = self.failure
  self.failure = false
  if failure and result ~= true then fail(self, failure) end
end

local function text_of(reason)
  local is_error_object = type(reason) == "table" and type(rawget(reason, "message")) == "string"
  return is_error_object and reason.message or job_script.message_of(reason)
end

local function checked_on_record(self, on_record)
  return function(record, state)
    local result, message, third = on_record(record, state)
    if not result and message ~= nil then fail(self, text_of(message)) end
    -- `return store:transaction(f)` gives this if `f` has returned a failure before any write.
    if third and result == true and not message and type(third) == "string" then
      fail(self, third)
    end
    if self.files then release_pipes(self) end
    if self.failure or self.mistake then check_writes(self, result) end
  end
end

local function check_results(self, result, message)
  if not result and message ~= nil then fail(self, text_of(message)) end
  if self.failure or self.mistake then check_writes(self, result) end
  return result
end

-- For the functions that may run as a part of a record.
local function checked_part(self, f)
  return function(...) return check_results(self, f(...)) end
end

-- The shipment judges any results. After an error, the run calls `leave`.
local function checked_on_batch(self, on_batch)
  local function finish(...)
    self:leave()
    if self.mistake or select("#", ...) == 0 then check_writes(self) end
    return ...
  end
  return function(...)
    self:enter()
    return finish(on_batch(...))
  end
end

local function call_checked(self, f, ...) check_results(self, f(...)) end

--- Returns the script with functions that raise those failures.
---@param script table
---@return table
function ScriptCalls:watch(script)
  if script.views then return script end
  local watched = {}
  -- With `on_batch`, `on_record` only collects records. For a retry it runs outside `enter`, where
  -- it would raise the failure of the last call.
  if not script.on_batch then watched.on_record = checked_on_record(self, script.on_record) end
  watched.init = script.init and checked_part(self, script.init)
  watched.key = script.key and checked_part(self, script.key)
  watched.on_batch = script.on_batch and checked_on_batch(self, script.on_batch)
  function watched.try(outermost, f, ...)
    self:enter()
    local message, is_lasting = script.try(outermost, call_checked, self, f, ...)
    self:leave()
    return message, is_lasting
  end
  return setmetatable(watched, { __index = script })
end

return ScriptCalls
