-- Reads what jobs of release 0.4.0 and earlier have saved, where this release saves it otherwise.
local job_commit = require "sediment.metadata.job_commit"
local position = require "sediment.topic.position"

local old_encodings = {}

--- Returns the `inputs` and `outputs` of a job's record. The registration had their names, and the
--- commits had the numbers of partitions.
---@param text? string
---@param commits sediment.job.commits
---@return sediment.job.commit
function old_encodings.registration(text, commits)
  local inputs, outputs = (text or " "):match "^(%S*) (%S*)$"
  local counts = {}
  for topic in pairs(job_commit.set_of(inputs)) do
    counts[topic] = 1
    for _, committed in pairs(commits[topic] or {}) do
      counts[topic] = math.max(counts[topic], committed.job and committed.job.partitions or 0)
    end
  end
  return { inputs = job_commit.format_map(counts), outputs = outputs }
end

--- The position in a commit without the word `at`, apart from its offset.
---@param commit sediment.job.commit
---@return sediment.position
function old_encodings.position(commit)
  local fingerprints = position.decode_fingerprints(commit.witness or "")
  return { offset = 0, topic_id = commit.id, floor = commit.floor, fingerprints = fingerprints }
end

--- The mark of a state topic: "x" and its id, or its length and the last record of one partition.
---@param text string
---@return sediment.job.mark
function old_encodings.mark(text)
  local mark = { length = tonumber(text:match "^%d+") or 0, partition = 0 }
  mark.at = { offset = 0, topic_id = text:match "^x(%x+)$" }
  local p, offset, log_end, digest = text:match "^%d+p(%d+)o(%d+)t(%d+)d(%w+)$"
  if not p then return mark end
  mark.partition, mark.at.offset = tonumber(p), tonumber(log_end)
  mark.at.fingerprints = { { offset = tonumber(offset), digest = digest } }
  return mark
end

return old_encodings
