-- Decides how a job with tables starts. docs/job-recovery.md has the same rules as a table, and
-- resume.lua gathers the facts and carries out the action.
--
-- Tables are emptied unasked only if the log can rebuild them.

local FROM = "--from moves the job"
local REWOUND = "a seek of its group has moved the job to the log start"
local MOVED = "a seek of its group has moved the job"
local NEW_SCHEMA = "the script's schema has changed"

---@alias sediment.job.action
---| "resume" # after the last commit, if there is one
---| "continue" # the same, although the tables may not match the log any more
---| "start again" # from empty tables; views are rebuilt in place
---| "stop"

--- The fields that are strings describe their fact to the user.
---@class sediment.job.start_facts
---@field has_from? boolean the option --from
---@field has_views? boolean
---@field keeps_state? boolean the option --keep-state
---@field is_rewound? boolean a seek has moved the whole group to the log start
---@field is_moved? boolean another seek has moved some of it
---@field is_new? boolean the group has no commits, and has lost none that matter
---@field lost_offsets? string
---@field has_new_schema? boolean
---@field obstacle? string it has missed deletions, or a topic or a checkpoint of its state is gone
---@field mismatch? string its tables count an input that the script has replaced
---@field new_format? string a declaration has changed the records that the script gets
---@field can_reset? boolean all of its output can be emptied or reset
---@field kept_output? string the name of a table or topic that cannot
---@field loss? string why the log cannot rebuild the tables, such as an input that was recreated

---@param facts sediment.job.start_facts
---@return sediment.job.action action
---@return string? reason
return function(facts)
  if facts.has_from then return "start again", FROM end
  if facts.is_rewound then return "start again", REWOUND end

  local reason = facts.lost_offsets or facts.has_new_schema and NEW_SCHEMA or facts.obstacle
  if facts.has_views and (reason or facts.is_moved) then return "start again", reason or MOVED end
  if facts.mismatch and (facts.is_new or not reason) then
    return facts.keeps_state and "continue" or "stop", facts.mismatch
  end
  if facts.new_format and not reason then
    return facts.keeps_state and "continue" or "stop", facts.new_format
  end
  if not reason then return facts.is_moved and "continue" or "resume" end
  if facts.is_new then return "start again", reason end
  if facts.keeps_state then return "continue", reason end
  if facts.lost_offsets then return "stop", reason end
  local purpose = facts.kept_output and (" to clear '%s'"):format(facts.kept_output) or ""
  if not facts.can_reset then return "stop", reason .. ", and it has no on_reset" .. purpose end
  if facts.has_new_schema or not facts.loss then return "start again", reason end
  return "stop", reason .. ", and the log cannot rebuild its tables: " .. facts.loss
end
