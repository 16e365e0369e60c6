-- When a run of job/runner.lua commits and ticks, and what it does before a commit. Failures are
-- raised as error objects.
local errors = require "sediment.base.errors"

local must = errors.must

local commits = {}

local COMMIT_MS = 100 -- how long a following run keeps output that only a commit makes visible
local POSTPONED_MS = 20

--- Calls a function of the script. What a failed hook has left half done must not be committed.
---@param self sediment.job.run
---@param name string
---@param argument any
---@param consequence? string for the message
function commits.call_hook(self, name, argument, consequence)
  if not self.script[name] then return end
  self.batch:renew()
  local done, message, code = self.script:call(self.script[name], self.state, argument)
  if done then return end
  self.hook_failed = true
  errors.fail(code, message .. "\n  in " .. name .. (consequence or ""))
end

--- The script may have changed its state or produced output since the last commit.
---@param self sediment.job.run
function commits.note_change(self)
  self.committer:touch()
  self.changed = true
  if self.is_prompt and not self.commit_at then self.commit_at = self.now() + COMMIT_MS end
end

--- Completes the script's output. Appends come first because their callbacks may print.
---@param self sediment.job.run
---@param is_last? boolean
function commits.write_out(self, is_last)
  if self.options.group or is_last then must(self.host.confirm_appends()) end
  self.committer:deliver()
  if self.dead then must(self.dead:flush()) end
  must(self.host.flush_output())
end

---@param self sediment.job.run
---@param is_last? boolean
---@return true
function commits.commit(self, is_last)
  self.unfinished = commits.commit
  if self.script.on_commit and (self.changed or is_last) then
    local store = self.committer.script_store
    self.committer:flush(function() commits.call_hook(self, "on_commit", store) end)
    commits.note_change(self)
  end
  commits.write_out(self, is_last)
  local handled = self.in_hand and self.handled or nil
  if not handled and (self.options.group or is_last) then self.expiry:check_positions() end
  self.committer:commit(handled)
  self.handled, self.since, self.changed, self.commit_at = {}, 0, false, nil
  self.unfinished, self.committed_tick_at = nil, self.tick_at
  for name, count in pairs(self.counts) do self.committed[name] = count end
  return true
end

---@param self sediment.job.run
---@return boolean
function commits.commit_if_affordable(self)
  if self.committer:may_commit() then return commits.commit(self) end
  must(self.host.flush_output())
  return false
end

-- A late tick is not made up for.
local function tick(self)
  local every, now = self.script.tick_ms, self.now()
  self.unfinished = tick
  self.committer:tick(function()
    commits.call_hook(self, "on_tick", self.host.clock.wall_ms())
    commits.note_change(self)
  end)
  self.unfinished = nil
  self.tick_at = self.tick_at + every > now and self.tick_at + every or now + every
end

--- Makes the tick and the commit that are due.
---@param self sediment.job.run
function commits.keep_time(self)
  local now = self.now()
  if self.tick_at and now >= self.tick_at then tick(self) end
  if self.committer:must_commit() then
    commits.commit(self)
  elseif self.commit_at and now >= self.commit_at and not commits.commit_if_affordable(self) then
    self.commit_at = now + POSTPONED_MS
  end
  if self.options.follow then self.committer:keep_alive() end
end

return commits
