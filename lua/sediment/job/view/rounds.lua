-- Finds out when the inputs' present records have reached all views.
--
-- In a *round*, the job reads all of its topics up to the ends that they had when the round began,
-- commits, and finishes the scans that those records have caused. What one round writes to a view
-- is the input of the next, so there is a round for each view in the longest chain.

--- How the caller observes the job's progress. The caller is the job itself, or a standby.
---@class sediment.view.observer
---@field ends fun(): sediment.job.offsets? the present ends of the inputs and the views
---@field has_reached fun(goal: sediment.job.offsets): boolean whether the job has read up to there
---@field commit function commits what the job has read, if the caller is the job
---@field status fun(): sediment.view.status? of the last commit; nil during a rebuild
---@field ends_at_consistent_commit? boolean skip the remaining rounds once a round ends with a
--- consistent commit. All views are then up to date, though the job may have its own writes to read

---@class sediment.view.rounds
---@field observer sediment.view.observer
---@field left integer how many rounds have yet to end
---@field goal? sediment.job.offsets the ends that the topics had when the current round began
---@field goal_serial? integer of a commit that has all records up to that goal
local Rounds = {}
Rounds.__index = Rounds

---@param count integer
---@param observer sediment.view.observer
---@return sediment.view.rounds
function Rounds.new(count, observer)
  return setmetatable({ left = count, observer = observer }, Rounds)
end

local function has_reached_goal(self)
  local observer = self.observer
  return self.goal and observer.status() and observer.has_reached(self.goal)
end

-- Whether a scan or a suspect remains from the commit `serial`, or from an earlier commit.
local function has_scan_up_to(status, serial)
  local oldest_scan_serial = status.pending -- nil if no scan is unfinished
  return oldest_scan_serial and oldest_scan_serial <= serial
end

-- Returns the job's status if the current round has ended, and otherwise nil.
local function advance_round(self)
  local observer = self.observer
  self.goal = self.goal or observer.ends()
  if not has_reached_goal(self) then return nil end

  local is_goal_committed = self.goal_serial ~= nil
  if not is_goal_committed then observer.commit() end
  local status = observer.status()
  if not status then return nil end -- The commit can have begun another pass.
  if not is_goal_committed then self.goal_serial = status.serial end

  if has_scan_up_to(status, self.goal_serial) then return nil end
  return status
end

--- Returns "done" once all rounds have ended, and their effects are committed.
---@return "done"|"pending"
function Rounds:advance()
  while self.left > 0 do
    local status = advance_round(self)
    if not status then return "pending" end
    if status.consistent and self.observer.ends_at_consistent_commit then return "done" end
    self.left = self.left - 1
    self.goal, self.goal_serial = nil, nil
  end
  return "done"
end

return Rounds
