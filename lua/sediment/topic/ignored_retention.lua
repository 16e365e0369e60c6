-- Rejects a declared retention that a topic would ignore, on a cluster and in `sediment apply`.
-- csrc/store/ignored_retention.h has the same rule for store:topic on a local store.
local errors = require "sediment.base.errors"

local ignored_retention = {}

local FOREVER = 2 ^ 53
local IGNORED = "topic '%s' would ignore %s, because its cleanup.policy lacks delete; also set "
  .. 'cleanup_policy: "delete" for a log of events, or "compact,delete" for a table whose old '
  .. "rows are deleted"

---@param new? number
---@param old? { value: any, source: string }
---@return boolean
local function is_new_limit(new, old)
  if not (new and old) or new < 0 or new >= FOREVER then return false end
  return old.source ~= "topic" or old.value ~= new
end

--- Raises if `declared` has a limit that is not yet the topic's own, the topic's cleanup.policy
--- lacks delete, and `declared` has no cleanup.policy.
---@param name string
---@param described table<string, { value: any, source: string }> the topic's configs
---@param declared table<string, any> parsed values, by dotted name
function ignored_retention.check(name, described, declared)
  if declared["cleanup.policy"] or described["cleanup.policy"].value:find "delete" then return end
  for _, limit in ipairs { "retention.ms", "retention.bytes" } do
    if is_new_limit(declared[limit], described[limit]) then
      errors.fail("policy", IGNORED, name, limit)
    end
  end
end

return ignored_retention
