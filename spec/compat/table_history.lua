-- Runs seeded histories on a topic of several partitions, and prints every result and record.
--     lua table_history.lua DIRECTORY FIRST_SEED LAST_SEED
local Random = dofile "spec/lifecycle/random.lua"
local sediment = require "sediment"

local STEPS = 250

local function shown(value)
  if type(value) == "number" then return ("%.17g"):format(value) end
  if type(value) == "userdata" or type(value) == "function" then return type(value) end
  if type(value) ~= "table" then return tostring(value) end
  local parts = {}
  for name, member in pairs(value) do parts[#parts + 1] = shown(name) .. "=" .. shown(member) end
  table.sort(parts)
  return "{" .. table.concat(parts, ",") .. "}"
end

local function say(...) print(shown { ... }) end

local function say_entries(tbl)
  local entries = {}
  for key in tbl:pairs() do entries[key] = { tbl:entry(key) } end
  say(tbl:count(), entries)
end

-- ---- arguments ----

local function any_key(h) return "k" .. h.random:int(1, h.keys) end

local function any_number(h)
  return h.random:int(-1e6, 1e6) / h.random:pick { 1, 7, 100, 1e9, 1e-6 }
end

local function any_text(h)
  return h.random:pick { any_number(h), "7", '{"n":1}', "false", "null", '""' }
end

local function any_value(h) return h.format and { n = any_number(h) } or any_text(h) end

local function any_ttl(h) return h.random:sometimes("ttl", 0.3, h.random:pick { "1s", "3s" }) end

-- The sizes lie on both sides of the limits of the inline encoder and of the sorting buffer.
local function any_headers(h)
  local headers, is_map = {}, h.random:chance(0.5)
  for i = 1, h.random:pick { 1, 2, 3, 16, 17, 63, 64 } do
    local name, value = "h" .. h.random:int(1, 1000), any_text(h)
    if is_map then headers[name] = value else headers[i] = { name, value } end
  end
  return headers
end

local function append(h, text)
  local options = {
    partition = h.random:sometimes("stray", 0.2, h.random:int(0, h.partitions - 1)),
    timestamp = h.random:sometimes("skewed", 0.2, h.now + h.random:int(-3000, 1000)),
    headers = h.random:sometimes("headers", 0.3) and any_headers(h) or nil,
  }
  if text and not options.timestamp then options.ttl = any_ttl(h) end
  return h.topic:append(any_key(h), text, next(options) and options or nil)
end

-- ---- steps ----

local steps = {}

function steps.append(h) return append(h, any_text(h)) end
function steps.tombstone(h) return append(h, nil) end
function steps.put(h) return h.kv:put(any_key(h), any_value(h), { ttl = any_ttl(h) }) end
function steps.put_watched(h) return h.watched:put(any_key(h), "3") end
function steps.delete(h) return h.kv:delete(any_key(h)) end
function steps.incr(h) return h.texts:incr(any_key(h), 1, { init = 0 }) end
function steps.list(h) return say_entries(h.texts) end

function steps.compact(h)
  return h.topic:roll "all" and h.topic:compact { force = true } and true
end

function steps.grow(h)
  h.partitions = h.partitions + 1
  return h.topic:alter { partitions = h.partitions } and true
end

function steps.transact(h)
  return h.store:transaction(function(tx)
    tx:put(h.kv, any_key(h), any_value(h))
    if h.random:chance(0.3) then say("meanwhile", append(h, "5")) end
    if h.random:chance(0.5) then tx:delete(h.kv, any_key(h)) end
    if h.random:chance(0.5) then tx:incr(h.texts, any_key(h), 1, { init = 0 }) end
  end)
end

function steps.open(h)
  if h.table then h.table:close() end
  h.table = assert(h.store:table("t", { format = h.format }))
  say_entries(h.table)
end

function steps.update(h)
  if not h.table then return end
  say(h.table:update())
  say_entries(h.table)
end

local WEIGHTS = {
  { "append", 20 }, { "tombstone", 5 }, { "put", 25 }, { "put_watched", 4 }, { "delete", 8 },
  { "incr", 4 }, { "transact", 14 }, { "grow", 1 }, { "compact", 4 }, { "open", 7 },
  { "update", 4 }, { "list", 4 },
}
local NAMES = {}
for _, row in ipairs(WEIGHTS) do
  for _ = 1, row[2] do NAMES[#NAMES + 1] = row[1] end
end

local function start(seed)
  local random = Random.new(seed)
  local h = { random = random, now = 1700000000000 }
  h.partitions, h.keys = random:int(1, 5), random:int(3, 40)
  h.format = random:chance(0.4) and "json" or nil
  h.store = assert(sediment.open(arg[1] .. seed, {
    background = false,
    clock = function() return h.now end,
  }))
  h.topic = assert(h.store:topic("t", {
    cleanup_policy = "compact",
    partitions = h.partitions,
    partitioner = random:pick { "murmur2", "crc32", "fnv1a" },
    delete_retention_ms = 2000,
  }))
  h.kv, h.texts = assert(h.store:kv("t", { format = h.format })), assert(h.store:kv "t")
  local function on_change(key, value, old) say("on_change", key, value, old) end
  h.watched = assert(h.store:table("t", { shared = true, on_change = on_change }))
  return h
end

for seed = tonumber(arg[2]), tonumber(arg[3]) do
  local h = start(seed)
  for _ = 1, STEPS do
    h.now = h.now + h.random:pick { 0, 0, 1, 40, 120 }
    local name = h.random:pick(NAMES)
    say(seed, name, pcall(steps[name], h))
  end
  for p = 0, h.partitions - 1 do
    for offset, key, value, timestamp, headers in h.topic:records { partition = p } do
      say("record", p, offset, key, value, timestamp, headers)
    end
  end
  assert(h.store:close())
end
