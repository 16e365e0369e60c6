-- The totals of the groups of `sum` and `collect`.
--
-- A total is three integers: `count`, `high` and `low`. The sum of its amounts is
-- high * 2^32 + low. A sum beyond 2^53 fails its group, but the two parts stay exact, so the group
-- recovers if the sum falls again. For `collect`, each amount is the size of a value.
--
-- Amounts with decimals or a name are summed in *terms*: a group has one more total for each number
-- of decimals and each name that its amounts have. sum_value.lua combines those.
--
-- The memo has the committed totals. The ledger has what has been added since, until `totals.save`.
local failures = require "sediment.job.view.failures"
local memo = require "sediment.job.view.memo"

local totals = {}

totals.BASE = 4294967296 -- 2^32, as an integer

local BASE = totals.BASE

-- Longer numbers than these are corrupt, and could overflow in an addition.
local COUNT_DIGITS_MAX, HIGH_DIGITS_MAX, LOW_DIGITS_MAX = 15, 18, 10

---@class sediment.view.total
---@field count integer
---@field high number
---@field low number from 0 to BASE - 1

local function parse(text)
  local count, high, low = text:match "^(%d+) (%-?%d+) (%d+)$"
  local is_valid = count
    and #count <= COUNT_DIGITS_MAX and #high <= HIGH_DIGITS_MAX and #low <= LOW_DIGITS_MAX
  if not is_valid then memo.fail() end
  return tonumber(count), tonumber(high), tonumber(low)
end

-- Returns the count, high and low of a total: the memo's part plus the ledger's. Both low parts are
-- from 0 to BASE - 1, even in a negative number, so one carry is enough.
local function read_parts(view, memo_key)
  local text = view.memo:get(memo_key)
  local count, high, low = view.ledger:pending(memo_key)
  if not text then return count, high, low end

  local saved_count, saved_high, saved_low = parse(text)
  count, high, low = count + saved_count, high + saved_high, low + saved_low
  if low >= BASE then return count, high + 1, low - BASE end
  return count, high, low
end

--- Returns a total, with what has been added since the last commit.
---@param view sediment.view
---@param memo_key string begins with memo.GROUP or memo.TERM
---@return sediment.view.total
function totals.read(view, memo_key)
  local count, high, low = read_parts(view, memo_key)
  return { count = count, high = high, low = low }
end

--- Whether some row is in the group.
---@param view sediment.view
---@param key string
---@return boolean
function totals.has_group(view, key)
  local count = read_parts(view, memo.GROUP .. key)
  return count > 0
end

-- Writes a total to the memo, and clears the ledger's part of it. Returns its count.
local function save_total(view, memo_key)
  local count, high, low = read_parts(view, memo_key)
  view.ledger:clear_pending(memo_key)
  local text = count > 0 and ("%d %d %d"):format(count, high, low) or nil
  -- sum_value.lua reads a group's terms as a range before they are committed, so a term needs
  -- `set_in_range`. Its key is the range's prefix (TERM, the group and a slash), and then a suffix
  -- such as "2net".
  local terms_prefix = memo.has_prefix(memo_key, memo.TERM) and memo_key:match "^.*/"
  if terms_prefix then
    view.memo:set_in_range(terms_prefix, memo_key:sub(#terms_prefix + 1), text)
  else
    view.memo:set(memo_key, text)
  end
  return count
end

-- Iterates over the totals that rows have changed, or that groups.touch has marked. Each comes with
-- an index, its key in the memo, and whether the next commit is to publish it.
local function changed_totals(ledger) return ledger.next_group, ledger, 0 end

--- Writes all changed totals to the memo, and adds to `view.due_groups` those that the next commit
--- must publish.
---@param view sediment.view
function totals.save(view)
  for _, memo_key, is_due in changed_totals(view.ledger) do
    local count = save_total(view, memo_key)
    local group = memo.has_prefix(memo_key, memo.GROUP) and memo_key:sub(#memo.GROUP + 1)
    local is_empty_group = group and count <= 0
    if is_empty_group then failures.clear(view, failures.of_group(group)) end
    -- No group is due while a repair is still adding up the totals. The repair's phase `groups`
    -- publishes all of them afterwards.
    if group and is_due and not view.state.has_partial_totals then
      table.insert(view.due_groups, group)
    end
    view.job.pace()
  end
end

return totals
