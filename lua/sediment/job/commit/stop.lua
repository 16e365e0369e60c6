-- The messages with which a job stops because continuing could give a wrong result. Each lists the
-- user's choices, which docs/job-recovery.md explains.
local errors = require "sediment.base.errors"

local stop = {}

local HEAD = "the job cannot continue as one uninterrupted run: %s\n"
local START_AGAIN = [[
    define on_reset to clear the output, and change the schema to start again
    --from earliest  starts from an empty state and writes all the output again; clear it first
]]
local SKIP_ALL = "    --from latest    starts from an empty state, and skips what is unread"
local CHOICES = HEAD .. "  choose one:\n    %s\n" .. START_AGAIN .. SKIP_ALL
local REBUILD_CHOICES = HEAD .. "  choose one:\n" .. START_AGAIN .. "    %s\n" .. SKIP_ALL

local ON_RESET = "    define on_reset to empty the tables; the job then rebuilds them by itself\n"
local TABLE_CHOICES = HEAD .. "  its tables are unchanged; choose one:\n%s" .. [[
    --keep-state     continues with the tables as they are, which may keep deleted keys
    --from earliest  empties the windows, calls on_reset, and writes all the output again;
                     it also empties the declared tables that the job writes, unless they have keep
    --from latest    does the same, but skips what the log holds]]

local MISMATCH = HEAD .. "  nothing has changed; undo the cause, or choose one:\n" .. [[
    --keep-state     continues with the state as it is
    --from earliest  starts again, and rebuilds the %s from the whole log]]
local OTHER_GROUP = HEAD .. "  that table is unchanged; choose one:\n%s" .. [[
    --from earliest  empties the table, and rebuilds it from the whole log
    --keep-state     adds to its rows, even for the records that the other job has counted]]
local SKIPPED = HEAD .. "  nothing has changed; --keep-state continues without those records"
local DISCARDS = "%s, but the log cannot rebuild the %s: %s\n" ..
  "  nothing has changed; undo that, or choose one:\n%s" ..
  "    --force          starts again, and accepts that loss"
local KEEP = "    give keep = true to table '%s', whose rows then survive\n"

---@param reason string
---@param remedy string a way to continue without starting again
---@param can_rebuild? boolean starting again gives the right output, so that is offered first
function stop.with_remedy(reason, remedy, can_rebuild)
  errors.fail("policy", can_rebuild and REBUILD_CHOICES or CHOICES, reason, remedy)
end

--- For a job with its state in tables.
---@param reason string
---@param can_rebuild? boolean
function stop.with_tables(reason, can_rebuild)
  errors.fail("policy", TABLE_CHOICES, reason, can_rebuild and ON_RESET or "")
end

--- For a state that does not match the script or its input.
---@param reason string
---@param state? "state" unless it is in tables
function stop.for_mismatch(reason, state)
  errors.fail("policy", MISMATCH, reason, state or "tables")
end

--- For a table that the job of another group has written.
---@param reason string
---@param advice? string a further way out
function stop.for_other_group(reason, advice)
  errors.fail("policy", OTHER_GROUP, reason, advice and "    " .. advice .. "\n" or "")
end

--- For records that were removed before the job read them.
---@param reason string
function stop.for_skipped_records(reason) errors.fail("policy", SKIPPED, reason) end

--- For a start that would discard a state for good.
---@param reason string why the job would start again
---@param state "tables"|"checkpoint"
---@param loss string
---@param to_keep? string a table whose rows no record has caused. Any other would count twice if it
--- were kept
function stop.for_loss(reason, state, loss, to_keep)
  errors.fail("policy", DISCARDS, reason, state, loss, to_keep and KEEP:format(to_keep) or "")
end

return stop
