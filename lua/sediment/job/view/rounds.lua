-- Finds out when the records that the inputs have now have reached all views. That takes a round
-- for each view in the longest chain, because what one round writes is the input of the next.

--- How a job, or a standby, observes the progress.
---@class sediment.view.observer
---@field ends fun(): sediment.job.offsets? of the inputs and the views
---@field has_reached fun(goal: sediment.job.offsets): boolean
---@field commit function
---@field status fun(): sediment.view.status? nil while no round may end
---@field trusts_cut? boolean a consistent commit ends all rounds, although it leaves a lag

---@class sediment.view.rounds
---@field observer sediment.view.observer
---@field left integer
---@field goal? sediment.job.offsets of this round
---@field serial? integer of a commit that has all records up to that goal
local Rounds = {}
Rounds.__index = Rounds

---@param count integer
---@param observer sediment.view.observer
---@return sediment.view.rounds
function Rounds.new(count, observer)
  return setmetatable({ left = count, observer = observer }, Rounds)
end

--- Returns true once all rounds have ended, and their effects are committed.
---@return boolean
function Rounds:advance()
  local observer = self.observer
  while self.left > 0 do
    self.goal = self.goal or observer.ends()
    local is_reached = self.goal and observer.status() and observer.has_reached(self.goal)
    if not is_reached then return false end
    if not self.serial then observer.commit() end
    local status = observer.status()
    if not status then return false end
    self.serial = self.serial or status.serial
    if status.pending and status.pending <= self.serial then return false end
    if status.consistent and observer.trusts_cut then return true end
    self.left, self.goal, self.serial = self.left - 1, nil, nil
  end
  return true
end

return Rounds
