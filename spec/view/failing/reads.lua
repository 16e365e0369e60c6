-- Reads views in every way, and compares the outcomes with the oracle. A key that a view skips may
-- raise or be absent, since that depends on whether a rebuild or a change has made it fail.
local History = require "view.failing.history"

local reads = {}

local KEYS = { "all", "p1", "p2" }
for i = 1, 4 do
  table.insert(KEYS, "u" .. i)
  table.insert(KEYS, "u" .. i .. "x")
end
for i = 1, History.KEYS do table.insert(KEYS, "k" .. i) end

local function is_same(a, b)
  if type(a) ~= "table" or type(b) ~= "table" then return a == b end
  for key, value in pairs(a) do
    if not is_same(value, b[key]) then return false end
  end
  for key in pairs(b) do
    if a[key] == nil then return false end
  end
  return true
end

local function attempt(f, ...)
  local ok, result = pcall(f, ...)
  if ok then return { value = result } end
  assert(type(result) == "table" and result.code == "script", tostring(result))
  return { error = tostring(result) }
end

local function scan(tbl)
  local rows = {}
  for key, row in tbl:pairs() do rows[key] = row end
  return rows
end

--- Returns the outcome of a scan, and of `get` for each key. Each has a `value` or an `error`.
function reads.of_view(store, name, how)
  local tbl = assert(store[how or "kv"](store, name, { format = "json" }))
  local found = { scan = attempt(scan, tbl), keys = {}, is_ready = tbl:ready() }
  for _, key in ipairs(KEYS) do found.keys[key] = attempt(tbl.get, tbl, key) end
  assert(tbl:close())
  return found
end

--- The same for a handle that stays open, through transactions.
function reads.in_transactions(store, tbl)
  local found = { keys = {}, is_ready = tbl:ready() }
  for _, key in ipairs(KEYS) do
    local ok, result, code = store:transaction(function(tx) return tx:get(tbl, key) end)
    assert(ok or code == "script", result)
    found.keys[key] = ok and { value = result } or { error = result }
  end
  return found
end

local function fault_of(outcome, value, must_raise, may_raise)
  if outcome.error then return not (must_raise or may_raise) and outcome.error or nil end
  if must_raise then return "no error" end
  return not is_same(outcome.value, value) and "a wrong value" or nil
end

--- Describes the first outcome that the oracle does not allow.
function reads.fault(found, expected, may_raise)
  local is_ready = not expected.all_fail
  if found.is_ready ~= is_ready and (found.is_ready or not may_raise) then return "ready()" end
  for _, key in ipairs(KEYS) do
    local must_raise = expected.all_fail or expected.failing[key]
    local fault =
      fault_of(found.keys[key], expected.rows[key], must_raise, may_raise or expected.skipped[key])
    if fault then return ("get(%s): %s"):format(key, fault) end
  end
  if not found.scan then return nil end
  local must_raise = expected.all_fail or next(expected.failing)
  local fault = fault_of(found.scan, expected.rows, must_raise, may_raise or next(expected.skipped))
  return fault and "scan: " .. fault
end

--- Raises an error unless all views agree with the oracle. Returns whether any read has raised.
function reads.check(store, by_name, how)
  local has_raised = false
  for _, name in ipairs(History.VIEWS) do
    local found = reads.of_view(store, name, how)
    local fault = reads.fault(found, by_name[name])
    if fault then error(("view %s by %s, %s"):format(name, how or "kv", fault), 2) end
    has_raised = has_raised or found.scan.error ~= nil
  end
  return has_raised
end

return reads
