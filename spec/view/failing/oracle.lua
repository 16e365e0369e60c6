-- Computes from all rows what each read of a view must return, and which reads must raise.
local History = require "view.failing.history"
local tuple = require "sediment.format.tuple"

local unpack = table.unpack or unpack

local function add_emitted(view, expected, groups, id, emitted)
  for _, parts in ipairs(emitted) do
    if view.index then
      expected.rows[tuple.bytes { parts[1], parts[2], id }] = parts[3]
    else
      groups[parts[1]] = groups[parts[1]] or {}
      table.insert(groups[parts[1]], parts[2])
    end
  end
end

local function total_of(amounts)
  local sum = 0
  for _, amount in ipairs(amounts) do sum = sum + amount end
  return { count = #amounts, sum = sum }
end

local function compute(view, rows, expected)
  local groups, f = {}, view.map or view.sum or view.index or view.collect
  for id, row in pairs(rows[view.from]) do
    local emitted = {}
    local ok, value = pcall(f, row, {
      key = id,
      get = function(_, name, key) return rows[name][key] end,
      emit = function(_, ...) table.insert(emitted, { ... }) end,
    })
    if not ok then
      (view.on_error and expected.skipped or expected.failing)[id] = true
    elseif view.map then
      expected.rows[id] = value or nil
    else
      add_emitted(view, expected, groups, id, emitted)
    end
  end
  local reduce = view.sum and total_of or view.reduce or function(values) return values end
  for key, values in pairs(groups) do
    local ok, value = pcall(reduce, values)
    if ok then expected.rows[key] = value else expected.failing[key] = true end
  end
end

local function inherit_failures(view, expected, earlier)
  for i, name in ipairs { view.from, unpack(view.with or {}) } do
    local input = earlier[name] or { failing = {} }
    local is_by_key = i == 1 and view.map
    for key in pairs(input.failing) do expected.failing[key] = true end
    if input.all_fail or (next(input.failing) and not is_by_key) then expected.all_fail = true end
  end
end

--- Returns for each view its `rows`, the sets of its `failing` and its `skipped` keys, and whether
--- reads `all_fail`. The second result says whether any read must fail.
return function(inputs, text)
  local views, by_name, has_error = assert(load(text))().views, {}, false
  local rows = { keys = inputs.keys, plans = inputs.plans }
  for _, name in ipairs(History.VIEWS) do
    local view = views[name]
    local expected = { rows = {}, failing = {}, skipped = {} }
    inherit_failures(view, expected, by_name)
    if not expected.all_fail then compute(view, rows, expected) end
    if not view.map and next(expected.failing) then expected.all_fail = true end
    has_error = has_error or expected.all_fail or next(expected.failing) ~= nil
    rows[name], by_name[name] = expected.rows, expected
  end
  return by_name, has_error
end
