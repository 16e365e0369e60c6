-- Random calls of table methods, and how to make one on a table or in a transaction.
local calls = {}

calls.KEYS = { "a", "a/1", "a/2", "a/3", "a/n", "b", "b/n" }

local function parity(value) return (type(value) == "table" and value.n or tonumber(value)) % 2 end

calls.KINDS = {
  {},
  { format = "json", index = { parity = parity } },
  { prefix = "a/", index = { parity = parity } },
  { shared = true },
  { shared = true, ordered = true },
  { shared = true, ordered = true, format = "json" },
  { shared = true, ordered = true, decode = tonumber },
  -- Only store:kv takes `ordered` without `shared`.
  { ordered = true, format = "json" },
  { ordered = true },
}

function calls.is_kv(kind) return kind.ordered and not kind.shared end

function calls.open(store, kind, coalesce)
  local options = { coalesce = coalesce or nil }
  for name, value in pairs(kind) do options[name] = value end
  return assert(store[calls.is_kv(kind) and "kv" or "table"](store, "view", options))
end

local METHODS = {
  "get", "get", "put", "put", "edit", "delete", "add", "incr", "expire", "range", "entry", "ttl",
  "count", "pairs", "floor", "ceiling", "lookup", "count_index",
}
local NEEDS = {
  range = "ordered", floor = "ordered", ceiling = "ordered", lookup = "index",
  count_index = "index", edit = "format",
}

-- Half of the seeds use only a few methods, so that a frequent fault does not hide a rare one.
local FEW = { { "put", "edit", "edit", "get" }, { "incr", "expire", "put", "get", "get" } }
local FEW_KEYS = { "a", "a/1", "a/2" }

--- A job takes its short paths only on a table without deadlines, so these seeds have none.
function calls.is_lasting(seed) return math.floor(seed / #calls.KINDS) % 4 >= 2 end

function calls.draw(r, kind, seed)
  local round = math.floor(seed / #calls.KINDS)
  local method = r:pick(round % 2 == 1 and FEW[kind.format and 1 or 2] or METHODS)
  if NEEDS[method] and not kind[NEEDS[method]] then return calls.draw(r, kind, seed) end
  local function maybe(p, list) return r:chance(p) and r:pick(list) or nil end
  local keys = round % 2 == 1 and FEW_KEYS or calls.KEYS
  local call = { method = method, key = r:pick(keys), n = r:int(1, 99) }
  call.ttl, call.init = maybe(0.5, { 10000, 30000 }), maybe(0.7, { 0, 5 })
  if round % 2 == 1 then call.ttl = not kind.format and 10000 or nil end
  if calls.is_lasting(seed) then call.ttl = nil end
  call.is_object = kind.format and not call.key:find "n$"
  if method == "put" or method == "delete" or method == "expire" then
    call.expects = maybe(0.25, { "absent", "current", "other" })
  end
  call.keep_ttl = method == "put" and maybe(0.3, { true }) or nil
  if method == "range" then
    call.range = {
      prefix = maybe(0.3, { "a", "a/", "c" }), from = maybe(0.3, calls.KEYS),
      to = maybe(0.3, calls.KEYS), after = maybe(0.3, calls.KEYS), reverse = maybe(0.4, { true }),
      limit = maybe(0.5, { 0, 1, 2 }),
    }
  end
  return call
end

local function shown(value)
  if type(value) == "table" then return ("{%d}"):format(value.n) end
  if value == math.huge then return "forever" end
  return tonumber(value) and ("%d"):format(tonumber(value)) or tostring(value)
end
calls.shown = shown

local function listed(iterate, sorts)
  local list = {}
  for key, value in iterate do list[#list + 1] = key .. " = " .. shown(value) end
  if sorts then table.sort(list) end
  return table.concat(list, ", ")
end
calls.listed = listed

local function outcome(done, _, code) return done and "ok" or code end
local function nearest(key, value) return key and key .. " = " .. shown(value) or "" end
local function value_of(call) return call.is_object and { n = call.n } or call.n end

local function condition(call, state, options)
  if call.expects == "absent" then options.if_offset = false end
  if call.expects == "other" then options.if_offset = 999999 end
  if call.expects == "current" then
    options.if_offset = select(2, state:entry(call.key)) or false
  end
  return options
end

local make = {}

function make.get(t, c) return shown(t:get(c.key)) end
function make.entry(t, c) return shown((t:entry(c.key))) end
function make.ttl(t, c) return shown(t:ttl(c.key)) end
function make.count(t) return shown(t:count()) end
function make.count_index(t, c) return shown(t:count("parity", c.n % 2)) end
function make.lookup(t, c) return listed(t:lookup("parity", c.n % 2), true) end
function make.pairs(t, _, kind) return listed(t:pairs(), not kind.ordered) end
function make.range(t, c) return listed(t:range(c.range)) end
function make.floor(t, c) return nearest(t:floor(c.key)) end
function make.ceiling(t, c) return nearest(t:ceiling(c.key)) end
local function ttl_of(c) return c.ttl and c.ttl .. "ms" end

function make.add(t, c) return outcome(t:add(c.key, value_of(c), { ttl = ttl_of(c) })) end
function make.delete(t, c) return outcome(t:delete(c.key, condition(c, t, {}))) end
function make.expire(t, c)
  return outcome(t:expire(c.key, ttl_of(c) or false, condition(c, t, {})))
end

function make.put(t, c)
  local options = condition(c, t, { ttl = ttl_of(c), keep_ttl = c.keep_ttl })
  local is_short = not next(options) and c.n % 4 > 0 -- Even empty options take the general path.
  return outcome(t:put(c.key, value_of(c), not is_short and options or nil))
end

function make.incr(t, c)
  local sum, _, code = t:incr(c.key, c.n, { init = c.init, ttl = ttl_of(c) })
  return sum and shown(sum) or code
end

function make.edit(t, c)
  local value = t:get(c.key)
  if type(value) ~= "table" then return "no object" end
  value.n = value.n + c.n
  return outcome(t:put(c.key, value))
end

--- Returns the call's answer as text.
function calls.make(state, call, kind) return make[call.method](state, call, kind) end

--- Lets a transaction stand in for a table.
function calls.through(tx, state)
  return setmetatable({}, { __index = function(_, name)
    return function(_, ...) return tx[name](tx, state, ...) end
  end })
end

function calls.fits(tx, call)
  return (call.method == "edit" or tx[call.method]) and call.expects ~= "current"
end

return calls
