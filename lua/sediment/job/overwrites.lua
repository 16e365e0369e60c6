-- A job without a checkpoint is meant to be the only writer of its tables. If another one changes a
-- key between the job's `get` and the commit of its `put`, that commit fails.
local access = require "sediment.table.access"
local check = require "sediment.base.check"
local shown_key = require "sediment.table.shown_key"
local transaction = require "sediment.transaction"

local overwrites = {}

local ANY_TIME = -1
local CHANGED = "another writer has changed key %s of table %s since the job read it"

-- What identifies the key's value, or false without one, and its deadline.
local function mark_of(state, key)
  local is_held, deadline, text = state.holds(state, key)
  if state.map or not is_held then return text or false, deadline end
  return select(2, state.find(state, key, false)) or false, deadline
end

--- Call it before reading a key.
---@param of sediment.job.table
---@param key string
function overwrites.note(of, key)
  local state, target = of.real, of.target
  if target.versions[key] or target.seen_in[key] then return end
  if not (of.outbox.owns_tables and target.is_local and access.covers(state, key)) then return end
  of.view:own(key) -- It catches up with the last commit.
  local mark, deadline = mark_of(state, key)
  -- Maintenance writes the keys that expire.
  if not deadline then target.seen[key], target.seen_in[key] = mark, state end
end

--- Raises `conflict`, or makes the transaction depend on those keys.
---@param tx sediment.transaction before it has written anything
---@param target sediment.job.target
function overwrites.verify(tx, target)
  for key, state in pairs(target.seen_in) do
    if target.versions[key] and not state.closed then
      local seen = target.seen[key]
      transaction.call(tx, "depend_on_key", state, key, not seen and ANY_TIME or nil)
      if mark_of(state, key) ~= seen then
        check.or_throw(nil, CHANGED:format(shown_key(key), state.name), "conflict")
      end
    end
  end
end

return overwrites
