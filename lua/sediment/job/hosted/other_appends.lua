-- Warns if a script with `on_record` appends to another store than the job's, and an append_async
-- to that store fails unnoticed. The job commits all the same: released scripts check such results
-- later, by `wait` or `close`, and rely on the job neither to wait nor to fail for them.
local pending = require "sediment.topic.pending"

local UNCHECKED = "an append_async to another store has failed, and the job commits its record " ..
  "all the same; wait for each result, or use on_batch: "

---@class sediment.job.other_appends
---@field life table of the job's store
---@field is_calling fun(): boolean whether the running code is the script's
---@field notify sediment.notify
---@field earlier_failures table<table, integer> by the reports of each store that the script uses
---@field has_warned? boolean
local OtherAppends = {}
OtherAppends.__index = OtherAppends

---@param life table
---@param is_script_running fun(): boolean
---@param notify sediment.notify
---@return sediment.job.other_appends
function OtherAppends.new(life, is_script_running, notify)
  local self = setmetatable({
    life = life, is_calling = is_script_running, notify = notify,
    earlier_failures = setmetatable({}, { __mode = "k" }),
  }, OtherAppends)
  pending.set_owner(self, true)
  return self
end

function OtherAppends:close() pending.set_owner(self, false) end

--- Only the script's first append to a store is of interest, so the others keep their fast path.
---@param life table of a store
---@return boolean
function OtherAppends:covers(life)
  return life ~= self.life and not self.earlier_failures[life.reports]
end

--- Is called with the pending object of that append.
---@param p table
function OtherAppends:claim(p)
  local own_failure = p.untold and 1 or 0
  self.earlier_failures[p.reports] = p.reports.untold - own_failure
end

local function find_failure(self)
  for reports, earlier in pairs(self.earlier_failures) do
    if reports.open > 0 and not reports.life.closed then reports:pull(0) end
    if reports.untold > earlier and not reports.life.closed then return reports.failure[1] end
  end
end

--- Call it before a commit.
function OtherAppends:check()
  local failure = not self.has_warned and find_failure(self)
  if not failure then return end
  self.has_warned = true
  self.notify(UNCHECKED .. failure, "warning")
end

return OtherAppends
