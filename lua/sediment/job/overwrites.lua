-- A job without a checkpoint is meant to be the only writer of its tables. If another one changes a
-- key between the job's `get` and the commit of its `put`, that commit fails.
local check = require "sediment.base.check"
local shown_key = require "sediment.table.shown_key"
local transaction = require "sediment.transaction"

local overwrites = {}

local ANY_TIME = -1
local CHANGED = "another writer has changed key %s of table %s since the job read it"

--- Call it before reading a key that the job has not written since its last commit.
---@param of sediment.job.table
---@param key string
function overwrites.note(of, key)
  local state, target = of.real, of.target
  if not (target.is_local and state.map) then return end
  of.view:own(key) -- It catches up with the last commit.
  local _, deadline, text = state.holds(state, key)
  -- Maintenance writes the keys that expire.
  if not deadline then target.seen[key] = text or false end
end

--- Raises `conflict`, or makes the transaction depend on those keys.
---@param tx sediment.transaction before it has written anything
---@param target sediment.job.target
function overwrites.verify(tx, target)
  for key, seen in pairs(target.seen) do
    local state = target.versions[key] and target.versions[key].state
    if state and state.map then
      transaction.call(tx, "depend_on_key", state, key, not seen and ANY_TIME or nil)
      if (select(3, state.holds(state, key)) or false) ~= seen then
        check.or_throw(nil, CHANGED:format(shown_key(key), state.name), "conflict")
      end
    end
  end
end

return overwrites
