-- Reads a range of a table's committed keys in pages, and visits those in slices.
--
-- A page is a flat list: the suffix of a key after the range's prefix, its value, the next suffix,
-- and so on. A value is false if the caller must read it itself. The values are current only until
-- the job handles another record.
local budget = require "sediment.job.view.budget"
local core = require "sediment.core"

local pages = {}

local PAGE_KEYS = 100
local SLICE_PAGES = 10

---@alias sediment.view.page (string|false)[]

---@class sediment.view.range
---@field kv table
---@field prefix string
---@field after? string the suffix after which a slice begins
---@field except? table a second kv, whose keys the caller does not need. A page may omit them to
--- save time, but may also have them, so the caller must still check each suffix
---@field ledger? any that of an index, whose memo is `except`. A page may then omit the entries
--- that some row has

-- Fills a page with keys only. It replaces core.view_scan for a table that has no current file.
local function read_keys(range, after_key, page)
  local length, last_key = 0, nil
  for key in range.kv:range { prefix = range.prefix, after = after_key, limit = PAGE_KEYS } do
    page[length + 1] = key:sub(#range.prefix + 1)
    page[length + 2] = false
    length, last_key = length + 2, key
  end
  if length < 2 * PAGE_KEYS then return length, nil end
  return length, last_key
end

--- Fills `page` with the keys that follow `after_key`, or with the first keys of the range.
---@param range sediment.view.range
---@param after_key? string a whole key, with the prefix
---@param page sediment.view.page
---@return integer length of the page, which is twice the number of its keys
---@return string? last_key nil at the end of the range
function pages.read(range, after_key, page)
  local except = range.except and range.except.source
  local length, last_key =
    core.view_scan(range.kv.source, range.prefix, after_key, page, except, range.ledger)
  if length then return length, last_key end
  return read_keys(range, after_key, page) -- The table has no current file, which C requires.
end

--- Visits the next slice of a range, and calls `visit` once for each suffix.
---@param view sediment.view
---@param range sediment.view.range
---@param visit fun(view: sediment.view, suffix: string)
---@return string? after the suffix to continue after, or nil at the end of the range
function pages.visit_keys(view, range, visit)
  local page = {}
  local last_key = range.after and range.prefix .. range.after
  for _ = 1, SLICE_PAGES do
    local length
    length, last_key = pages.read(range, last_key, page)
    for index = 1, length, 2 do
      local suffix = page[index] --[[@as string]]
      visit(view, suffix)
      if budget.must_pause(view.job) then return suffix end
    end
    if not last_key then return nil end
  end
  return last_key:sub(#range.prefix + 1)
end

return pages
