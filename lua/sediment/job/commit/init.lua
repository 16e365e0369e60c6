-- A committer records how far a job has come. This one commits a consumer group's offsets, if the
-- source has a group. checkpoint/ extends it to save the state too, and once.lua the output.
-- Failures are raised as error objects.
local errors = require "sediment.base.errors"
local keyed = require "sediment.job.keyed"

local must = errors.must

---@class sediment.job.committer
---@field script table
---@field source table
---@field options sediment.job.options
---@field host sediment.job.host
---@field from any where to start instead of resuming
---@field script_store any the store that the script is given
---@field saves_state? boolean so a commit must not follow a failed call, or `on_done`
---@field undoes_records? boolean a failed record leaves no trace, so a commit may follow it
---@field resumes_from? string what the next run resumes from, for messages
---@field outbox? sediment.job.outbox
---@field windows? sediment.window.set
---@field holds_output? boolean until the commit
---@field replay? sediment.job.replay the state is being rebuilt, until `end_replay` is called
---@field resetting? boolean the state has started again, and `on_reset` has yet to be committed
local Committer = {}
Committer.__index = Committer

---@param class table this class, or one that extends it
---@param script table
---@param source table
---@param options sediment.job.options
---@param host sediment.job.host
---@return sediment.job.committer
function Committer.new(class, script, source, options, host)
  return setmetatable({
    script = script, source = source, options = options, host = host,
    script_store = options.script_store or options.store,
    from = options.from ~= "committed" and options.from or nil,
  }, class)
end

--- Call `close` even if this fails. Like Kafka's tools, it does not move a group that is in use.
function Committer:open()
  local backend = self.source.consumer and self.source.consumer.backend or {}
  function backend.on_missed(reason)
    if self.options.keep_state then self.host.notify("warning: " .. reason .. "; continuing") end
    return self.options.keep_state
  end
  if self.from == nil then return end
  local group = self.source.group
  local known = group and must(self.options.store:group(group))
  if known and (known.members ~= 1 or known.members_estimated) then
    errors.fail("busy", "group '%s' has other members; stop them before using --from", group)
  end
  must(self.source:seek(self.from))
  if known then self.host.on_moved(group, known.offsets) end
end

--- The state that `init` is given.
---@return table
function Committer.new_state(_) return {} end

--- Positions the source, and returns the function to call for each record.
---@param state table as the script's `init` left it
---@return function
function Committer:begin(state)
  must(self.source:note_end())
  return (keyed(self.script, state, self.script_store))
end

---@param max integer
---@param timeout_ms integer
---@return table[] spans
function Committer:read(max, timeout_ms) return must(self.source:read(max, timeout_ms)) end

--- Whether a run that does not follow has read enough, although its last read returned records.
---@return boolean
function Committer:is_at_end() return must(self.source:is_done()) end

---@param topic string
---@param p integer
---@return integer?
function Committer:committed(topic, p) return self.source:committed(topic, p) end

---@param handled? table<string, table<integer, integer>> the offsets that moved since the last
--- commit; by default, everything that was read has been handled
function Committer:commit(handled)
  local done, message, code = self.source:commit(handled)
  must(done, message and "the commit failed: " .. message, code)
end

local function call(_, hook) hook() end
local function yes(_) return true end
local function no(_) return false end

--- Each of these is given a function that calls `on_commit`, `on_tick`, `on_reset` or `on_done`.
---@type fun(self, hook: function)
Committer.flush = call
---@type fun(self, hook: function)
Committer.tick = call
---@type fun(self, hook: function)
Committer.reset = call
---@type fun(self, hook: function, is_interrupted: boolean)
Committer.finish = call

--- Whether a commit that is due is affordable now.
Committer.may_commit = yes
--- Whether a commit cannot wait.
Committer.must_commit = no
--- Whether there is output that only a commit makes visible.
Committer.has_output = no
--- Is called when the function from `begin` has raised. Returns whether the record has failed.
Committer.undo_record = yes
--- Is called when the script may have changed its state.
Committer.touch = no
--- Is called before a commit, to run the callbacks of the script's appends.
Committer.deliver = no
--- Is called regularly while a job follows its topics.
Committer.keep_alive = no
--- Is called after a failure. Returns whether the run can begin again.
---@type fun(self, message: string?, code: string?): boolean
Committer.recover = no
Committer.close = no

return Committer
