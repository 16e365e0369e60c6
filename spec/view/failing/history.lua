-- The random rows and scripts of the model of failing views. Each <NAME> in the script is a slot
-- for one of several expressions. Some rows make only some of those fail, and a typo fails on all.
local copy = require("lifecycle.model").copy

local History = { KEYS = 12 }
History.__index = History

local SCRIPT = [[
local tick = rawget(_G, "ON_CALL") or function() end
return { group = "g", format = "json", schema = <SCHEMA>, views = {
  access = { from = "keys", with = { "plans" }, map = function(k, v)
    tick()
    local plan = not k.revoked and v:get("plans", k.plan)
    return plan and { <FIELD> = <LIMIT>, user = k.user }
  end },
  twice = { from = "access", map = function(a) return a.<FIELD> * 2 end },
  totals = { from = "access", sum = function(a, v)
    tick()
    v:emit(<GROUP>, a.<FIELD> + 0)
  end },
  -- This function fails whenever `access` or `totals` lags behind `keys`.
  echo = { from = "keys", with = { "access", "plans", "totals" }, map = function(k, v)
    tick()
    if k.revoked or not v:get("plans", k.plan) then return nil end
    local a = v:get("access", v.key)
    return a.<FIELD> + v:get("totals", <GROUP>).count
  end },
  varied = { from = "keys", <VARIED> },
  lists = {
    from = "keys",
    collect = function(k, v) v:emit(k.user, { <FIELD> = k.extra or 0, odd = k.odd }) end,
    reduce = function(list)
      local n = 0
      for _, item in ipairs(list) do n = n + assert(not item.odd and item.<FIELD>, "odd") end
      return <REDUCED>
    end,
  },
  lax = { from = "keys", on_error = "skip", map = function(k) return <LAX> end },
} }
]]

local SLOTS = {
  { name = "FIELD", "limit", "most" },
  { name = "LIMIT", typo = "plan.nn * 60",
    "plan.n * 60", "plan.n + 0.25", "plan.n * 2 + k.extra", "plan.n + #k.note" },
  { name = "GROUP", typo = "a.usr:upper()", "a.user", '"all"', 'a.user .. "x"' },
  { name = "VARIED", typo = "index = function(k, v) v:emit(k.pln:upper(), 1) end",
    "index = function(k, v) v:emit(k.plan, k.user, 1) end",
    "sum = function(k, v) v:emit(k.plan, k.extra / 4) end",
    "map = function(k) return #k.note end",
    "collect = function(k, v) v:emit(k.plan, 1) end" },
  { name = "REDUCED", typo = "n.x", "n", "n * 2" },
  { name = "LAX", typo = "k.extr + 1", "k.extra + 1", "#k.note" },
}

--- Each follows the views that it reads.
History.VIEWS = { "access", "twice", "totals", "echo", "varied", "lists", "lax" }

function History.new(random, store)
  local self = setmetatable({ random = random, choice = { SCHEMA = 0 } }, History)
  self:use(store)
  self:edit(false)
  assert(self.tables.plans:put("p1", { n = 1 }, { sync = true }))
  for _ = 1, History.KEYS do self:write(false) end
  return self
end

function History:use(store)
  self.store, self.tables = store, {}
  for _, name in ipairs { "keys", "plans" } do
    self.tables[name] = assert(store:kv(name, { format = "json" }))
  end
end

function History:rows()
  local rows = {}
  for name, tbl in pairs(self.tables) do
    rows[name] = {}
    for key, row in tbl:pairs() do rows[name][key] = copy(row) end
  end
  return rows
end

--- Changes `text`. It corrects any earlier typo.
function History:edit(may_fail)
  local random, choice = self.random, self.choice
  for _, slot in ipairs(SLOTS) do
    local must_change = not choice[slot.name] or choice[slot.name] == slot.typo
    if must_change or random:chance(0.5) then choice[slot.name] = random:pick(slot) end
  end
  if may_fail and random:chance(0.3) then
    local slot = SLOTS[random:int(2, #SLOTS)]
    choice[slot.name] = slot.typo
  end
  choice.SCHEMA = choice.SCHEMA + 1
  self.text = SCRIPT:gsub("<(%u+)>", choice)
end

local function new_key_row(random, may_fail)
  local row = { plan = "p" .. random:int(1, 2), user = "u" .. random:int(1, 4), note = "x" }
  row.revoked, row.extra = random:chance(0.2) or nil, random:int(1, 5)
  local defect = may_fail and random:chance(0.15) and random:pick { "extra", "note", "odd" }
  if defect then row[defect] = defect == "odd" or nil end
  return row
end

--- Writes or deletes one row, and returns its key. A transaction orders it with the other writes.
function History:write(may_fail)
  local random = self.random
  local tbl, key = self.tables.keys, "k" .. random:int(1, History.KEYS)
  local row = new_key_row(random, may_fail)
  if random:chance(0.2) then
    tbl, key, row = self.tables.plans, "p" .. random:int(1, 2), { n = random:int(1, 9) }
  end
  local is_deleted = random:chance(0.2)
  assert(self.store:transaction(function(tx)
    if is_deleted then tx:delete(tbl, key) else tx:put(tbl, key, row) end
  end, { sync = random:chance(0.25) }))
  return key
end

return History
