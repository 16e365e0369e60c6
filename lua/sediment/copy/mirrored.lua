-- Explains records in the target of a plain copy that a mirror has written.
local errors = require "sediment.base.errors"

local mirrored = {}

local LEDGER = "__sediment_mirrors"
local MESSAGE = "topic '%s' of the target has records that were not copied there, and a mirror's "
  .. "progress: a plain copy cannot continue from a mirror; let the mirror catch up instead, and "
  .. "position consumer groups with `sediment groups GROUP --seek`"

local function has_progress(target)
  local ledger, prefix = target.store:topic(LEDGER), target.name .. "/"
  if not ledger then return false end
  local next_record, _, _, reader = ledger:records { partition = 0, isolation = "uncommitted" }
  for _, key in next_record do
    if key and key:sub(1, #prefix) == prefix then
      if reader then reader:close() end
      return true
    end
  end
  return false
end

--- Returns nil if no mirror has written to the topic, or if the copy may not read their progress.
---@param target table an end; see ends.lua
---@return string?
function mirrored.explain(target)
  return errors.catch(has_progress, target) and MESSAGE:format(target.name) or nil
end

return mirrored
