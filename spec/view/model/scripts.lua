-- The scripts of the model test. A *choice* has one letter for each of the views a to d, which
-- names its function. The views e and f read those. All views skip the rows that fail;
-- failure_model_spec.lua is about the errors of readers.
local canonical = require("view.fixture").canonical

local scripts = {
  CHOSEN = { "a", "b", "c", "d" },
  VIEWS = { "a", "b", "c", "d", "e", "f" },
  LETTERS = "ABCDEFGHIJKL", -- All but the typo.
  TYPO = "Z",
  FAILING_GROUPS = "K",
  JOINS = "BFIL", -- These read the customer of each order.
}

local WITH = { "customers", "orders" }

-- `+ 0` fails on a missing member, and turns text into a number.
local FUNCTIONS = {
  A = { fields = { "cents", "customer", "tags" }, map = function(order)
    if order.cents + 0 > 0 then return { customer = order.customer, tags = order.tags, n = 1 } end
  end },
  B = { with = WITH, map = function(order, view)
    local customer = view:get("customers", order.customer)
    if not customer then return nil end
    return { cents = order.cents + 0, region = customer.region, limit = customer.limit + 0 }
  end },
  C = { with = WITH, map = function(order, view) -- Two hops, the first into its own source.
    local parent = view:get("orders", order.parent)
    local customer = parent and view:get("customers", parent.customer)
    return customer and { customer.region } or { "none" }
  end },
  D = { index = function(order, view)
    for _, tag in ipairs(order.tags) do view:emit(tag, view.key) end
  end },
  E = { fields = { "cents", "customer" }, index = function(order, view)
    view:emit(order.cents / 4, order.customer, { cents = order.cents })
  end },
  F = { with = WITH, index = function(order, view)
    view:emit(order.tags[1], view.key) -- A later failure must take this back.
    local customer = view:get("customers", order.customer)
    if customer then view:emit(customer.limit + 0, customer.region, order.cents + 0) end
  end },
  G = { sum = function(order, view) view:emit(order.customer, order.cents) end },
  H = { sum = function(order, view)
    for _, tag in ipairs(order.tags) do view:emit(tag, order.customer, order.cents * 2) end
  end },
  I = { with = WITH, fields = { "customer", "cents" }, sum = function(order, view)
    local customer = view:get("customers", order.customer)
    local amount = customer and customer.limit + order.cents or 0
    view:emit(customer and customer.region or "unknown", amount)
  end },
  J = { collect = function(order, view)
    for _, tag in ipairs(order.tags) do view:emit(order.customer, tag) end
  end },
  K = {
    collect = function(order, view) view:emit(order.customer, order.cents + 0) end,
    reduce = function(values, key)
      assert(values[1] % 5 ~= 0, "a failing group")
      if values[1] % 5 == 1 then return nil end
      return { key = key, first = values[1], half = values[#values] / 2 }
    end,
  },
  L = {
    with = WITH,
    collect = function(order, view)
      local customer = view:get("customers", order.customer) or {}
      view:emit(customer.region, #order.tags, { id = view.key, limit = customer.limit })
    end,
    reduce = function(values) return values[#values] end,
  },
  Z = { map = function(order) return order.cnets + 0 end },
}

local function precede(declared, hook)
  for _, kind in ipairs { "map", "index", "sum", "collect" } do
    local f = declared[kind]
    declared[kind] = f and function(row, view)
      hook(view.key)
      return f(row, view)
    end
  end
end

--- `on_call` precedes each call of a function.
function scripts.new(group, choice, on_call)
  local views = {
    e = { from = "d", collect = function(row, view)
      local text = canonical(row)
      view:emit(#text % 3, text)
    end },
    f = { from = "e", with = { "a" }, map = function(row, view)
      return { n = #row, order = view:get("a", "o1"), customer = view:get("a", "c1") }
    end },
  }
  for i, name in ipairs(scripts.CHOSEN) do
    views[name] = { from = "orders" }
    local letter = choice:sub(i, i)
    for field, value in pairs(FUNCTIONS[letter]) do views[name][field] = value end
  end
  for _, declared in pairs(views) do
    declared.on_error = "skip"
    if on_call then precede(declared, on_call) end
  end
  return { group = group, format = "json", schema = choice, views = views }
end

return scripts
