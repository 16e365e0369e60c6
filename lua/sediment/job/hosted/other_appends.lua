-- The calls of append_async that a script without `on_batch` has made to other stores than the
-- job's. The job neither waits for those nor calls their callbacks, and the script may check a
-- result after the commit. So a failure prevents a commit only if the script can no longer see it.
local errors = require "sediment.base.errors"
local pending = require "sediment.topic.pending"

local FAILED = "append_async failed: "
local UNCHECKED = "an append_async to another store has failed, and its record is committed; " ..
  "wait for each result, or use on_batch: "

---@class sediment.job.other_appends
---@field life table of the job's store
---@field is_calling fun(): boolean whether the running code is the script's
---@field notify sediment.notify
---@field reports table<table, true> of the stores that the script has appended to
---@field failed table[] pending objects, since the last `confirm`
---@field commits integer the calls of `confirm` that have succeeded
---@field lost? { message: string, code: string } the failure that only a new run can repair
---@field has_warned? boolean
local OtherAppends = {}
OtherAppends.__index = OtherAppends

---@param life table
---@param is_script_running fun(): boolean
---@param notify sediment.notify
---@return sediment.job.other_appends
function OtherAppends.new(life, is_script_running, notify)
  local self = setmetatable({
    life = life, is_calling = is_script_running, notify = notify, failed = {}, commits = 0,
    reports = setmetatable({}, { __mode = "k" }),
  }, OtherAppends)
  pending.set_owner(self, true)
  return self
end

function OtherAppends:close() pending.set_owner(self, false) end

---@param life table of a store
---@return boolean
function OtherAppends:covers(life) return life ~= self.life end

--- Is called with each new pending object of the script.
---@param p table
function OtherAppends:claim(p)
  if p.on_done then return end
  self.reports[p.reports] = true
  p.owner, p.commits = self, self.commits
  if p.is_done then self:note_result(p) end
end

--- Is called when a claimed append is done.
---@param p table
function OtherAppends:note_result(p)
  if not p[1] then table.insert(self.failed, p) end
end

--- No append is repeated, so its arguments are not needed.
function OtherAppends.note_call() end

local function fetch_results(self)
  for reports in pairs(self.reports) do
    if reports.open > 0 and not reports.life.closed then reports:pull(0) end
  end
end

-- Returns the failures that neither `wait` nor their store's `close` has reported. Each has its
-- pending object only while the script has it too.
local function take_unreported(self)
  local failures = {}
  for _, p in ipairs(self.failed) do
    if p.untold and not p.reports.life.closed then
      local failure = { p, message = p[2], code = p[3], is_committed = p.commits < self.commits }
      table.insert(failures, setmetatable(failure, { __mode = "v" }))
    end
  end
  self.failed = {}
  return failures
end

local function find_lost(failures)
  local is_collected = false
  for _, failure in ipairs(failures) do
    if not failure.is_committed then
      if not is_collected then collectgarbage() end
      is_collected = true
      if not failure[1] then return failure end
    end
  end
end

--- Call it before a commit. Raises if an append has failed whose result the script has dropped.
function OtherAppends:confirm()
  fetch_results(self)
  local failures = take_unreported(self)
  self.lost = self.lost or find_lost(failures)
  if self.lost then errors.fail(self.lost.code, FAILED .. self.lost.message) end
  if failures[1] and not self.has_warned then
    self.has_warned = true
    self.notify(UNCHECKED .. failures[1].message, "warning")
  end
  self.commits = self.commits + 1
end

--- Whether `confirm` has failed.
---@return boolean
function OtherAppends:has_failed() return self.lost ~= nil end

return OtherAppends
