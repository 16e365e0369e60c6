-- CSV that breaks off in a row can still be valid. Its only sign is the missing final line break,
-- which some exporters never write.
local errors = require "sediment.base.errors"

local cut_off = {}

--- The saved option which says that the table's last file had no final line break either.
cut_off.USUAL = "unterminated"

local PIPE = "the pipe ends without a line break, so its writer may have failed"
local FILE = "the file ends without a line break, so it may be cut off, and the load would %s"

--- Call it at the end of the input.
---@param rows sediment.load.rows
function cut_off.check_pipe(rows)
  if rows.is_piped and rows.ends_in_row then rows:doubt("cut-off", PIPE) end
end

--- Fails if the load would act on a row that may be incomplete, or on the absence of later ones.
---@param rows sediment.load.rows
---@param changes sediment.load.changes
---@param settings sediment.load_settings those of the last load
function cut_off.check(rows, changes, settings)
  if not rows.ends_in_row or settings.options[cut_off.USUAL] then return end
  local had_line_break = next(settings.options) ~= nil -- Otherwise that is not known.
  local effect = changes.deleted > 0 and "delete the rows that it lacks"
    or changes.last_row == "changed" and "change this row"
    or changes.last_row == "added" and had_line_break and "add this row"
  if not effect then return end
  local _, problem, code = errors.catch(rows.doubt, rows, "cut-off", FILE, effect)
  if problem then errors.fail(code, "%s: %s", rows:place(rows.last_line), problem) end
end

return cut_off
