-- topic:append_async of a cluster: librdkafka collects the records and sends them; the reports of their delivery are fetched by whoever
-- asks, on its thread.
local Scheduler = require "sediment.scheduler"
local core = require "sediment.kafka.core"
local check = require "sediment.base.check"
local pending = require "sediment.base.pending"

local async = {}

-- A finalizer must not interrupt a queue update; see pending.lua.
local jit = package.loaded.jit
if jit then jit.off(true, true) end

local relay_to = check.relay_to

local FIELDS, LIST_MAX = 3, 3 * 1024      -- of core.reports
local ROOM_MS = 200
local FETCH_AT = 1000                     -- reports: what was acknowledged does not pile up, even if nobody asks

-- What is in the list and not settled is between its `first` and its `last`: whoever comes next goes on with that.
local function settle_all(reports, list)
  while list.first <= list.last do
    local i = list.first
    list.first = i + FIELDS
    local p, first, second = reports.places[math.abs(list[i])], list[i + 1], list[i + 2]
    if p and list[i] < 0 then p.maybe_written = true end
    if type(first) == "number" then reports:settle(p, first, second)
    else reports:settle(p, nil, first, second) end
  end
end

local function fetch(reports, ms, hurry)
  local list = reports.list
  settle_all(reports, list)
  repeat
    local n, more, code = core.reports(reports.store, list, ms, hurry)
    if not n then return nil, more, code end
    list.first, list.last, list.total = 1, n, list.total + n
    settle_all(reports, list)
    ms = 0
  until not more
  return true
end

-- Under a scheduler, all who wait share one fetch per millisecond.
local function pull(reports, ms, hurry)
  if ms == 0 or not reports.scheduler:can_yield() then return fetch(reports, ms, hurry) end
  local before = reports.list.total
  reports.scheduler:await(function() return not fetch(reports, 0, hurry) or reports.list.total ~= before, 1 end, ms, reports)
  return fetch(reports, 0)
end

-- With room for all that core.reports gives, so that it takes no memory then.
local function new_list()
  local list = { first = 1, last = 0, total = 0 }
  for i = 1, LIST_MAX do list[i] = false end
  return list
end

--- The reports of a store.
function async.reports(store)
  local life = core.life(store)
  local reports = pending.reports_of(life)
  if reports then return reports end
  reports = pending.reports_of(life, store, pull, Scheduler.of(life))
  reports.list = new_list()
  return reports
end

-- Topic -> its store's reports, which the store holds. They may lead back to the topic, and LuaJIT would keep such a pair for good.
local known = setmetatable({}, { __mode = "kv" })

local function reports_of(topic)
  local reports = async.reports(core.store_of(topic))
  known[topic] = reports
  return reports
end

-- Of one that was not begun, as it raised or the producer takes no more, nothing is kept.
local function begin(reports, p, method, topic, key, value, options)
  local began, unread, message, code = pcall(core.begin, topic, key, value, options, p.place)
  if not began or code == "busy" then reports:leave(p) end
  return relay_to(4, method, began, unread, message, code)
end

--- topic:append_async; `quiet`: somebody waits for the result. What is no topic is told by core.begin.
function async.append(topic, key, value, options, quiet)
  local there, reports = true, known[topic]
  if not reports then there, reports = pcall(reports_of, topic) end
  local method = quiet and "append" or "append_async"
  if not there then return relay_to(3, method, pcall(core.begin, topic, key, value, options, 0)) end
  local busy, message, code
  if not quiet then busy, message, code = reports:is_busy() end
  if busy then return nil, message, code end
  local p = pending.new(reports, options, quiet)
  reports:reserve(p)
  local unread
  unread, message, code = begin(reports, p, method, topic, key, value, options)
  -- `sediment run` would commit a record whose script ignores `busy`, so it waits for room instead.
  if code == "busy" and pending.is_watching() and reports.open > 0 and reports:pull(ROOM_MS, true) then
    return async.append(topic, key, value, options, quiet)
  end
  if code == "busy" then return nil, message, code end
  if unread then reports:enter(p) else reports:settle(p, nil, message, code) end
  if unread and unread >= FETCH_AT then reports:pull(0) end
  return p
end

function async.pending(store)
  return pending.count(pending.reports_of(core.life(store)))
end

function async.deliver(store, timeout_ms)
  check.timeout("deliver", 1, timeout_ms, 3)
  return pending.deliver(pending.reports_of(core.life(store)), timeout_ms)
end

--- What is under way when the time of close is over will not be waited for.
function async.give_up(reports)
  core.give_up(reports.store)
  pull(reports, 0)
end

return async
