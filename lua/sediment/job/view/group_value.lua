-- Computes the JSON that the view has for a group, from the memo. The view itself is only a copy,
-- and is never read back.
--
-- Each function here returns the JSON, and a message if the group fails. Either can be nil.
local amounts = require "sediment.job.view.amounts"
local check = require "sediment.base.check"
local extensions = require "sediment.job.view.extensions"
local memo = require "sediment.job.view.memo"
local totals = require "sediment.job.view.totals"
local tuple = require "sediment.format.tuple"

local group_value = {}

local BASE = totals.BASE
local EXACT = 2 ^ 53
local VALUES_MAX = 10000
local NAMES_MAX = 100

local TOO_LARGE = "the group has %d values of %d bytes, and the limits are %d and %d; use an index"
local TOO_MANY_NAMES = "the group has more than " .. NAMES_MAX .. " names"

group_value.UNLIKE_AMOUNTS =
  "the group has amounts with and without names, or with and without decimals"

-- ---- collect ----

local function reduce(view, key, list)
  local text
  local failure = view.call:try(function()
    local value = view.reduce(view.job.decode(list), key)
    local is_null = type(value) == "userdata"
    if value ~= nil and not is_null then text = view.job.encode(value) end
    if #key + #(text or "") > view.most_bytes then error("the result is too large", 0) end
  end)
  if failure then return nil, failure end
  return text, nil
end

local function collect_members(view, key)
  local values = {}
  for _, text in view.memo:range(memo.members(key)) do table.insert(values, text) end
  local list = "[" .. table.concat(values, ",") .. "]"
  if not view.reduce then return list, nil end
  local text, failure = reduce(view, key, list)
  if not (text or failure) then view.has_idle_change = true end
  return text, failure
end

local function value_of_collect(view, key, total)
  local bytes, most_bytes = total.high * 2 ^ 32 + total.low, view.most_bytes - #key
  if total.count > VALUES_MAX or bytes > most_bytes then
    return nil, TOO_LARGE:format(total.count, bytes, VALUES_MAX, most_bytes)
  end
  return collect_members(view, key)
end

--- Tests whether `reduce` is broken, and returns its failure if so. It must fail on the values of
--- one row, and also on those that the memo has for the group. One row's values alone may be too
--- few for it, and the memo's may be corrupt.
---@param view sediment.view
---@param key string
---@param values string separated by commas
---@return string?
function group_value.try_reduce(view, key, values)
  local _, failure = reduce(view, key, "[" .. values .. "]")
  if not failure then return nil end
  local _, group_failure = collect_members(view, key)
  return group_failure and failure
end

-- ---- sum ----
--
-- An amount with decimals or a name is added to a *term*: a total of its own, for that group, those
-- decimals and that name. Such an amount raises the count of the group's total, but not its sum.

---@class sediment.view.total
---@field count integer
---@field high number
---@field low number
---@field decimals integer

---@return sediment.view.total
local function read_total(view, memo_key, decimals)
  local count, high, low = totals.read(view, memo_key)
  return { count = count, high = high, low = low, decimals = decimals }
end

local function value_of_total(total)
  local count, high, low, decimals = total.count, total.high, total.low, total.decimals
  local sum = high * 2 ^ 32 + low
  -- A sum with decimals is written digit by digit, so only its high part must be exact.
  local exact_part = decimals > 0 and high or sum
  if math.abs(exact_part) >= EXACT then return nil, "the sum has reached 2^53" end
  if decimals == 0 then return ('{"count":%d,"sum":%d}'):format(count, sum), nil end
  return ('{"count":%d,"sum":%s}'):format(count, amounts.to_text(high, low, decimals)), nil
end

-- An edit of `decimals` leaves terms of different units. They are added in the smaller unit.
local function add_terms(coarse, fine)
  if coarse.decimals > fine.decimals then coarse, fine = fine, coarse end
  local high, low = coarse.high, coarse.low
  for _ = coarse.decimals + 1, fine.decimals do
    high = high * 10.0 + math.floor(low * 10 / BASE)
    low = low * 10 % BASE
  end
  low = low + fine.low
  return {
    count = coarse.count + fine.count,
    high = high + fine.high + math.floor(low / BASE),
    low = low % BASE,
    decimals = fine.decimals,
  }
end

-- Returns the group's terms by name, or nil and a failure. A term without a name has the name "".
local function read_terms(view, key)
  local prefix = memo.TERM .. tuple.part(key) .. "/"
  local terms, name_count = {}, 0
  totals.save(view) -- The range finds only the terms that the memo has.
  for suffix in view.memo:range(prefix) do
    local decimals, name = suffix:match "^(%d%d?)([%w_]*)$"
    local term = read_total(view, prefix .. suffix, tonumber(decimals or memo.fail()))
    local other = terms[name]
    if other then
      -- An amount without decimals may be in cents, so it is never added to one with decimals.
      local is_unlike = (other.decimals == 0) ~= (term.decimals == 0)
      if is_unlike then return nil, group_value.UNLIKE_AMOUNTS end
      terms[name] = add_terms(other, term)
    else
      name_count = name_count + 1
      if name_count > NAMES_MAX then return nil, TOO_MANY_NAMES end
      terms[name] = term
    end
  end
  return terms
end

local function value_of_named_terms(terms, names)
  local members = {}
  for i, name in ipairs(names) do
    local text, failure = value_of_total(terms[name])
    if failure then return nil, failure end
    members[i] = '"' .. name .. '":' .. text
  end
  return "{" .. table.concat(members, ",") .. "}", nil
end

-- Returns the total of the group's plain integers, which are the amounts that are in no term.
local function without_terms(total, terms)
  local count = total.count
  for _, term in pairs(terms) do count = count - term.count end
  return { count = count, high = total.high, low = total.low, decimals = 0 }
end

-- Bad data can give a group both named and unnamed amounts, as when a row has an object where the
-- others have a number. The group then fails, but keeps the total of its unnamed amounts.
local function value_of_terms(terms, total)
  local names = check.sorted_keys(terms)
  if #names == 0 then return value_of_total(total) end

  local plain_total = without_terms(total, terms)
  if plain_total.count > 0 then
    return (value_of_total(plain_total)), group_value.UNLIKE_AMOUNTS
  end

  if not terms[""] then return value_of_named_terms(terms, names) end
  local text, failure = value_of_total(terms[""])
  if #names > 1 then return text, failure or group_value.UNLIKE_AMOUNTS end
  return text, failure
end

local function value_of_sum(view, key, total)
  if not extensions.may_be_in_memo(view) then return value_of_total(total) end
  local terms, failure = read_terms(view, key)
  if not terms then return nil, failure end
  return value_of_terms(terms, total)
end

--- A map or an index can have groups left from before an edit, and those have no value.
---@param view sediment.view
---@param key string
---@return string? text
---@return string? failure
function group_value.compute(view, key)
  local total = read_total(view, memo.GROUP .. key, 0)
  if total.count <= 0 or not view.has_groups then return nil, nil end
  if view.kind == "collect" then return value_of_collect(view, key, total) end
  return value_of_sum(view, key, total)
end

return group_value
