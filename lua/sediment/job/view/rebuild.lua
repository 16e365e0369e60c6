-- A rebuild visits keys in order, in several phases. Records are handled between its slices, and
-- keep what it has visited current. So its place is all that it has to save.
local failures = require "sediment.job.view.failures"
local groups = require "sediment.job.view.groups"
local memo = require "sediment.job.view.memo"
local scans = require "sediment.job.view.scans"

local rebuild = {}

-- Even a first build can leave a stray: a group that a record has filled, and a visit has emptied.
-- The last phase of each usually writes nothing, so the job ends it without a lag.
local FIRST, FIRST_WITH_GROUPS = "rows groups", "rows groups strays"
local AGAIN = "rows deleted groups strays failed"
local REPAIR = "memo rows groups strays failed" -- It trusts nothing in the memo.

local function clear(view, key)
  local is_header = key == memo.TOPIC or key == memo.VERSION or key == memo.PHASES
  local is_failure = key:sub(1, #memo.FAILED) == memo.FAILED -- It must not be logged again.
  if not (is_header or is_failure) then view.memo:set(key, nil) end
end

local function refresh(view, id, text) view:refresh(id, true, text) end

local function refresh_if_deleted(view, id)
  if not view.source:read(id) then view:refresh(id, true) end
end

local function publish(view, key) groups.publish(view, key, true) end

local function remove_if_stray(view, key)
  if not view:has_cause(key) then view:repair(key) end
end

local function retry(view, name)
  local what, key = name:match "^(%l+)/(.*)"
  if what == "row" then return view:refresh(key) end
  if what == "group" then return groups.publish(view, key) end
  failures.set(view, name, nil)
end

-- Each has the field with its table, a prefix, and what it does with the rest of each key.
local PHASES = {
  memo = { "memo", "", clear },
  rows = { "source", "", refresh },
  deleted = { "memo", memo.ROW, refresh_if_deleted },
  groups = { "memo", memo.GROUP, publish },
  strays = { "out", "", remove_if_stray },
  failed = { "memo", memo.FAILED, retry },
}

local function set_place(view, phases, after)
  view.phases, view.after, view.is_clearing = phases, after, phases == REPAIR
  view.has_partial_totals = phases == REPAIR:match " (.*)"
  view.is_first = phases ~= nil and not phases:find "failed$"
end

local function move(view, phases, after)
  set_place(view, phases, after)
  view.memo:set(memo.PHASES, phases)
  view.memo:set(memo.AFTER, after)
end

local function protect_upstream(view)
  for _, input in ipairs(view.upstream) do
    input.replaces_rows = input.replaces_rows or not input.old_kind
    protect_upstream(input)
  end
end

--- Continues where the last run has ended.
---@param view sediment.view
function rebuild.resume(view)
  local kind, code, from = (view.memo:get(memo.COMPLETE) or ""):match "(%l+) (%S+) ?(.*)"
  view.old_kind, view.was_complete = code ~= view.job.plan.code and kind or nil, kind ~= nil
  view.replaces_rows = view.old_kind ~= nil and from ~= view.source.name
  if view.old_kind then protect_upstream(view) end
  set_place(view, view.memo:get(memo.PHASES), view.memo:get(memo.AFTER))
end

---@param view sediment.view
---@param is_repair boolean which also accepts the failures of a changed script
function rebuild.begin(view, is_repair)
  for prefix in pairs(view.scans) do scans.save(view, prefix, nil) end
  if is_repair then view.memo:set(memo.COMPLETE, nil) end
  rebuild.resume(view)
  local is_empty = not (view.memo.real:ceiling "" or view.out.real:ceiling "")
  if is_empty then return move(view, view.has_groups and FIRST_WITH_GROUPS or FIRST) end
  local is_untrusted = is_repair or view.is_clearing or view.has_partial_totals
  move(view, is_untrusted and REPAIR or AGAIN)
end

--- Whether the view ignores records for now, which its rebuild will make up for. It must not lose
--- rows by reading a view that is yet to be built, or by joining new rows of one with old ones.
---@param view sediment.view
---@param sender? sediment.view the one whose record it is
---@return boolean
function rebuild.is_waiting(view, sender)
  if not view.phases then return false end
  for _, input in ipairs(view.upstream) do
    local is_outdated = not input.was_complete or input.old_kind and sender and sender ~= input
    if input.phases and is_outdated or rebuild.is_waiting(input) then return true end
  end
  return view.is_clearing == true
end

--- Visits some keys. Returns true at the end of a phase, which must be committed before the next.
---@param view sediment.view
---@return boolean
function rebuild.slice(view)
  local name, rest = assert(view.phases):match "^(%l+) ?(.*)"
  local phase = PHASES[name] or memo.fail()
  local after = scans.slice(view, view[phase[1]].real, phase[2], view.after, phase[3])
  if after then rest = view.phases end
  move(view, rest ~= "" and rest or nil, after)
  return after == nil
end

--- Call it for each view once all are complete.
---@param view sediment.view
function rebuild.finish(view)
  view.memo:set(memo.COMPLETE, view.kind .. " " .. view.job.plan.code .. " " .. view.source.name)
end

return rebuild
