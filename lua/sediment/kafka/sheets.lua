-- Keeps the results of append_async in sheets of consecutive records, which the C module fills.
-- A pending object only points at its slot, so one that the program drops is garbage at once, and
-- a success without `on_done` costs no Lua code.
local core = require "sediment.kafka.core"

local sheets = {}

-- A finalizer must not interrupt a queue update; see pending.lua.
local jit = package.loaded.jit
if jit then jit.off(true, true) end

local SLOTS, BASE = core.SHEET_SLOTS, core.SHEET_BASE
local IDS = math.floor(BASE / SLOTS)

---@class sediment.kafka.sheet
---@field [integer] any the slots at 1, and the `on_done` of a slot in flight at slot + 2
---@field reports table
---@field failures table<integer, table> pending objects by slot
local Sheet = {}
Sheet.__index = Sheet

--- Copies a slot's result, if it has one, to its pending object.
---@param p table
---@param slot integer
function Sheet:update(p, slot)
  local failure = self.failures[slot]
  if failure then
    p.is_done, p.untold, p[1], p[2], p[3] = true, failure.untold, nil, failure[2], failure[3]
    return
  end
  local offset, partition = core.sheet_result(self[1], slot)
  if offset then p.is_done, p[1], p[2] = true, offset, partition end
end

-- Looks like a pending object that is done when the sheet's first `used` records are.
local Barrier = {}

function Barrier:__index() return select(2, core.sheet_progress(self[1])) >= self[2] end

-- Creating a table may run a finalizer that appends, so none is created during the traversal.
local function barriers(reports)
  local list = {}
  for _, sheet in pairs(reports.sheets) do list[#list + 1] = sheet[1] end
  for i, slots in ipairs(list) do
    list[i] = setmetatable({ slots, (core.sheet_progress(slots)) }, Barrier)
  end
  return list
end

---@param reports table
function sheets.prepare(reports)
  reports.sheets, reports.sheet, reports.sheet_id = {}, false, 0
  reports.barriers = barriers
end

--- Replaces the current sheet, unless a finalizer does so first.
---@param reports table
---@param full sediment.kafka.sheet|false
function sheets.turn(reports, full)
  local id = reports.sheet_id
  repeat id = (id + 1) % IDS until not reports.sheets[id]
  local sheet = setmetatable({ core.sheet(id), reports = reports, failures = {} }, Sheet)
  if reports.sheet ~= full then return end
  reports.sheets[id], reports.sheet, reports.sheet_id = sheet, sheet, id
end

--- Settles a record of a sheet that has failed. No finalizer runs in here.
---@param reports table
---@param number integer
---@param p table a new pending object
---@param message string
---@param code string
function sheets.fail(reports, number, p, message, code)
  local slot = number % SLOTS
  local sheet = reports.sheets[math.floor((number - BASE) / SLOTS)]
  sheet.failures[slot], reports.open = p, reports.open - 1
  p.on_done, sheet[slot + 2] = sheet[slot + 2], nil
  core.sheet_fail(sheet[1], slot, reports.sheets)
  reports:settle(p, nil, message, code)
end

return sheets
