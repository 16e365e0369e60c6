-- The metadata with which an exactly-once job commits its offsets. It outlives the checkpoint, so
-- it has what a run needs to decide whether it can do without that.
local job_commit = {}

--- What `groups --seek` leaves instead: the offset no longer says how far the output goes.
job_commit.MOVED = "moved job"

---@class sediment.job.commit
---@field token string identifies the checkpoint
---@field ticked? boolean `on_tick` has written since the state began
---@field done? boolean the output of `on_done` is committed, and nothing has happened since
---@field feedback? boolean the job has read a topic that it writes
---@field tracked? boolean `feedback` covers the state's whole life; 0.3.0 did not record it
---@field erased? boolean `erase` has removed the checkpoint, whose state held an erased key
---@field pruned? boolean `erase` has removed input records, whose keys it did not find in the state
---@field altered? boolean `on_tick` or `on_done` has changed the state
---@field flushed? boolean `on_commit` or `on_done` has written
---@field wrote? boolean `on_record` has written since the state began
---@field silent? boolean it has not; releases before 0.5.0 recorded neither
---@field script? string the fingerprint of the script's schema and other settings
---@field state? string that of the state
---@field outputs? string the output topics with commas
---@field own? string those that it also reads, with their marks (see job/own_topics.lua)
---@field first? integer the state is not empty, and counts the partition's records from here on
---@field start? integer the same for a state that is empty
---@field floor? integer a purge floor past the offset, of tombstones whose keys the job never read
---@field serial? integer numbers the commits of a job without a checkpoint, which has these too:
---@field epoch? integer the serial with which it last started again
---@field schema? string a digest of the script's
---@field resetting? boolean its tables have yet to be cleared
---@field incomplete? boolean they were kept although the log could not rebuild them
---@field time? integer it has read all that was appended before this Unix time
---@field partitions? integer how many of the topic's have a commit
---@field id? string the topic's id in hexadecimal, in a local store
---@field witness? string the offset and the digest of a record, on a cluster

local FLAGS = {
  "ticked", "done", "feedback", "tracked", "erased", "pruned", "altered", "flushed", "resetting",
  "incomplete", "wrote", "silent",
}
local TEXTS = { "script", "state", "outputs", "own", "schema", "id", "witness" }
local OFFSETS = { "first", "start", "floor", "serial", "epoch", "time", "partitions" }

---@param metadata? string
---@return sediment.job.commit? commit nil unless an exactly-once job has made it
function job_commit.parse(metadata)
  local token, rest = (metadata or ""):match "^checkpoint (%w+)(.*)$"
  if not token then return nil end
  local commit = { token = token }
  for _, name in ipairs(OFFSETS) do
    commit[name] = tonumber(rest:match(" " .. name .. "=(%d+)") or "")
  end
  for _, flag in ipairs(FLAGS) do commit[flag] = rest:find(" " .. flag) ~= nil end
  for _, name in ipairs(TEXTS) do commit[name] = rest:match(" " .. name .. "=(%S+)") end
  return commit
end

---@param commit sediment.job.commit
---@return string
function job_commit.format(commit)
  local words = { "checkpoint", commit.token }
  for _, flag in ipairs(FLAGS) do words[#words + 1] = commit[flag] and flag or nil end
  for _, name in ipairs(OFFSETS) do
    words[#words + 1] = commit[name] and ("%s=%.0f"):format(name, commit[name])
  end
  for _, name in ipairs(TEXTS) do
    words[#words + 1] = commit[name] and name .. "=" .. commit[name]
  end
  return table.concat(words, " ")
end

--- The metadata with which `groups --seek` replaces a commit's.
---@param metadata? string
---@return string?
function job_commit.moved(metadata)
  return (metadata == job_commit.MOVED or job_commit.parse(metadata)) and job_commit.MOVED or nil
end

--- Whether one of a group's commits belongs to the checkpoint with that token.
---@param commits table<string, table<integer, { metadata: string? }>>
---@param token? string
---@return boolean
function job_commit.has_token(commits, token)
  for _, partitions in pairs(commits) do
    for _, each in pairs(partitions) do
      local commit = job_commit.parse(each.metadata)
      if commit and commit.token == token then return true end
    end
  end
  return false
end

return job_commit
