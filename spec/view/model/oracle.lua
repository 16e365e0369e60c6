-- Computes each view from all rows, without any state. A row is { text = JSON } in an input, and
-- { value = ... } in a view.
local canonical = require("view.fixture").canonical
local cjson = require "cjson"
local less = require("sediment.table.shared.sorted_keys").less
local scripts = require "view.model.scripts"
local tuple = require "sediment.format.tuple"

local function decoded(row)
  if not row or row.value ~= nil then return row and row.value end
  return cjson.decode((row.text:gsub('"%a+":null', '"_":0'))) -- No function reads "_".
end

-- Returns what the row's function returns and emits, or nothing if it fails.
local function call(tables, view, id)
  local emitted, argument = {}, { key = id }
  function argument.get(_, name, key) return decoded(tables[name][key]) end
  function argument.emit(_, ...)
    local parts = { ... }
    for i = 1, select("#", ...) do
      if parts[i] == nil or parts[i] == cjson.null then return end
    end
    emitted[#emitted + 1] = { value = table.remove(parts), parts = parts }
  end
  local f = view.map or view.index or view.sum or view.collect
  local ok, value = pcall(function() return f(argument:get(view.from, id), argument) end)
  if ok then return value, emitted end
end

local function add(results, view, id, parts, value)
  local key = #parts == 1 and tostring(parts[1]) or tuple.bytes(parts)
  if view.index then
    results[tuple.bytes(parts) .. tuple.bytes { id }] = value
  elseif view.sum then
    local total = results[key] or { count = 0, sum = 0 }
    results[key] = { count = total.count + 1, sum = total.sum + tonumber(value) }
  else
    results[key] = results[key] or {}
    table.insert(results[key], value)
  end
end

local function compute(tables, view)
  local results, failing, contributing, ids = {}, {}, {}, {}
  for id in pairs(tables[view.from]) do ids[#ids + 1] = id end
  table.sort(ids, less)
  for _, id in ipairs(ids) do
    local value, emitted = call(tables, view, id)
    failing["row/" .. id] = not emitted or nil
    contributing[id] = emitted and (emitted[1] or value) and true or nil
    if view.map then results[id] = value or nil end
    for _, entry in ipairs(emitted or {}) do add(results, view, id, entry.parts, entry.value) end
  end
  for key, values in pairs(view.reduce and results or {}) do
    local ok, value = pcall(view.reduce, values, key)
    results[key], failing["group/" .. key] = ok and value or nil, not ok or nil
  end
  return results, failing, contributing
end

--- Returns for each view its canonical `values`, the set of its `failing` rows and groups, and the
--- set of the rows that are `contributing` to it.
return function(rows, choice)
  local views, expected = scripts.new("", choice).views, {}
  local tables = { orders = rows.orders, customers = rows.customers }
  for _, name in ipairs(scripts.VIEWS) do
    local results, failing, contributing = compute(tables, views[name])
    expected[name] = { values = {}, failing = failing, contributing = contributing }
    tables[name] = {}
    for key, value in pairs(results) do
      expected[name].values[key], tables[name][key] = canonical(value), { value = value }
    end
  end
  return expected
end
