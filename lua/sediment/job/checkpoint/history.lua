-- What an exactly-once job has read and written, and so whether a replay of its input would rebuild
-- its state. It is plain data, which the checkpoint saves; the group's commits repeat its flags.
-- Failures are raised as error objects.
local errors = require "sediment.base.errors"

local must = errors.must

local history = {}

---@class sediment.job.history
---@field outputs table<string, true> the topics that the job has written
---@field reads table<string, true> those that the script has read through its store
---@field replay_reads table<string, true> those that it has read in the current replay
---@field unproven? boolean the state comes from a replay of commits that were not tracked
---@field ticked? boolean as in sediment.job.commit
---@field feedback? boolean likewise
---@field tracked? boolean likewise
---@field altered? boolean likewise
---@field flushed? boolean likewise
---@field wrote? boolean likewise
---@field silent? boolean likewise, unless `wrote` is set

local HEAD = "the job cannot continue as one uninterrupted run: %s\n  choose one:\n"
local START_AGAIN = [[
    define on_reset to clear the output, and change the schema to start again
    --from earliest  starts from an empty state and writes all the output again; clear it first
]]
local SKIP_ALL = "    --from latest    starts from an empty state, and skips what is unread"
local STOP = HEAD .. "    %s\n" .. START_AGAIN .. SKIP_ALL
local STOP_FOR_REBUILD = HEAD .. START_AGAIN .. "    %s\n" .. SKIP_ALL
local RESTORE = "restore the checkpoint; if it still exists, undo the change or use --keep-state"
local READS_OUTPUT = "it has read its own output, topic '%s', so a replay cannot rebuild its state"
local ACCEPT = "restore the checkpoint; if it still exists, undo the change\n" ..
  "    --keep-state     continues from the checkpoint, or else accepts the rebuilt state"
local GO_ON = "restore the store from a backup\n" ..
  "    --keep-state     continues with what the topic holds now"
local SKIP = "--keep-state     continues, and leaves the output without those deletions"
local REMOVE = "erase the value from the output yourself, and then use --from"

---@param reason? string|false nothing happens without one
local function stop(reason) must(nil, reason and STOP:format(reason, RESTORE) or nil, "policy") end

history.stop = stop

--- Raises because a replay has ended with the wrong state.
---@param reason string
function history.reject(reason) errors.fail("policy", STOP:format(reason, ACCEPT)) end

--- Raises because a topic that holds some of the job's state is gone.
---@param reason string
function history.reject_topic(reason) errors.fail("policy", STOP:format(reason, GO_ON)) end

--- Raises because the job may have written output for keys whose tombstones are gone.
---@param reason string
---@param can_rebuild boolean starting again gives the right output, so that is offered first
function history.reject_gap(reason, can_rebuild)
  errors.fail("policy", (can_rebuild and STOP_FOR_REBUILD or STOP):format(reason, SKIP))
end

---@param tracked boolean
---@return sediment.job.history
function history.new(tracked)
  return { outputs = {}, reads = {}, replay_reads = {}, tracked = tracked, silent = tracked }
end

--- Adds what one of the group's commits says.
---@param self sediment.job.history
---@param commit sediment.job.commit
function history.merge(self, commit)
  self.ticked, self.feedback = self.ticked or commit.ticked, self.feedback or commit.feedback
  self.altered, self.flushed = self.altered or commit.altered, self.flushed or commit.flushed
  self.wrote, self.silent = self.wrote or commit.wrote, self.silent and commit.silent
  self.tracked = self.tracked and commit.tracked
  for name in (commit.outputs or ""):gmatch "[^,]+" do self.outputs[name] = true end
end

--- The output topics for a commit, whose metadata is limited in size.
---@param self sediment.job.history
---@return string?
function history.output_names(self)
  local names = {}
  for name in pairs(self.outputs) do names[#names + 1] = name end
  table.sort(names)
  local text = table.concat(names, ",")
  return names[1] and #text <= 1000 and text or nil
end

--- Returns why the job cannot replay its input up to a commit, or nil.
---@param commit sediment.job.commit
---@return string?
function history.obstacle(commit)
  if commit.ticked then return "a replay would repeat what on_tick has written" end
  if commit.feedback then return "it has read its own output, which has changed since" end
end

--- Raises unless a replay can bring an older or empty state up to a commit.
---@param commit sediment.job.commit
function history.require_replay(commit)
  if commit.erased then
    local reason = "erase has removed its checkpoint, and its output may still hold an erased value"
    errors.fail("policy", STOP:format(reason, REMOVE))
  end
  local obstacle = history.obstacle(commit)
  stop(obstacle and "its state must be rebuilt, but " .. obstacle)
end

--- Whether a replay is expected to be exact.
---@param self sediment.job.history
---@return boolean
function history.is_replayable(self)
  if self.ticked or self.feedback or self.altered then return false end
  return self.tracked or next(self.outputs) ~= nil and next(self.reads) == nil
end

--- Adds what the script has done since the last call. Raises if that shows a replay to be wrong.
---@param self sediment.job.history
---@param targets table<string, sediment.job.target>
---@param in_replay boolean
function history.collect(self, targets, in_replay)
  for name, target in pairs(targets) do
    if target.has_output then self.outputs[name] = true end
    if target.is_read then self.reads[name] = true end
    if target.is_read and in_replay then self.replay_reads[name] = true end
    target.is_read = false
    if self.outputs[name] and self.reads[name] then
      self.feedback = true
      stop((self.unproven or self.replay_reads[name]) and READS_OUTPUT:format(name))
    end
  end
end

--- Without a tracked history, what a replay has read may yet turn out to be the job's output. A job
--- that drops duplicates finds every record there, and so replays without a single write.
---@param self sediment.job.history
---@param dead_letter? string
function history.end_replay(self, dead_letter)
  local name = self.unproven and next(self.replay_reads)
  self.replay_reads = {}
  for output in pairs(self.outputs) do
    if output ~= dead_letter then return end
  end
  stop(name and ("rebuilding its state has read topic '%s' and written nothing, so that topic " ..
    "may be its own output"):format(name))
end

return history
