-- Keeps release 0.7.0 away from a memo that it would misread.
--
-- The *extensions* are the features that 0.7.0 lacks: decimals, named amounts, `first` and `last`.
-- That release runs a job only if each memo has the id of its view's topic under the key TOPIC.
-- While a memo may have keys of an extension, this release saves the id under MARKED instead. 0.7.0
-- then rejects the job, except for a repair, which checks no id.
local memo = require "sediment.job.view.memo"
local partitions = require "sediment.job.input.partitions"

local extensions = {}

--- Whether the memo may have keys of an extension.
---@alias sediment.view.extensions
---| "none"
---| "left over" # an earlier script has used one, and the present rebuild removes those keys
---| "used" # the script has used one since the last rebuild began

-- The value of MARKED is the topic's id and one of these suffixes: "ID" or "ID used".
local SUFFIXES = { ["left over"] = "", used = memo.USED }

---@param view sediment.view
---@return sediment.view.extensions
function extensions.load(view)
  local id, suffix = (view.memo:get(memo.MARKED) or ""):match "(%S+)(.*)"
  if not id then return "none" end
  -- This release never writes both keys, but a repair by 0.7.0 adds TOPIC. That repair uses no
  -- extension, so any keys of one are left over.
  local has_old_release_begun_repair = view.memo:get(memo.TOPIC) ~= nil
  if suffix == SUFFIXES["left over"] or has_old_release_begun_repair then return "left over" end
  return "used"
end

--- Returns the id of the topic that the memo belongs to.
---@param view sediment.view
---@return string?
function extensions.saved_topic_id(view)
  local text = view.memo:get(memo.TOPIC) or view.memo:get(memo.MARKED) or ""
  return text:match "%S+"
end

--- Whether the memo, with its uncommitted writes, may have keys of an extension.
---@param view sediment.view
---@return boolean
function extensions.may_be_in_memo(view)
  return view.extensions ~= "none" or view.has_used_extension
end

local function save(view, state)
  local id = partitions.topic_id(view.out.target.topic)
  if state == "none" then
    view.memo:set(memo.TOPIC, id)
    local was_marked = view.extensions ~= "none"
    if was_marked then view.memo:set(memo.MARKED, nil) end
  else
    view.memo:set(memo.TOPIC, nil)
    view.memo:set(memo.MARKED, id .. SUFFIXES[state])
  end
  view.extensions = state
end

--- Changes "used" to "left over", until the script uses an extension again. It also saves the id of
--- the view's topic, which may have been recreated.
---@param view sediment.view
function extensions.begin_rebuild(view)
  save(view, view.extensions == "none" and "none" or "left over")
end

---@param view sediment.view
function extensions.finish_rebuild(view)
  if view.extensions == "left over" then save(view, "none") end
end

--- Call it before each commit.
---@param view sediment.view
function extensions.save_use(view)
  if view.has_used_extension and view.extensions ~= "used" then save(view, "used") end
end

return extensions
