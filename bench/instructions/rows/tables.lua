-- The rows that build an in-memory table, or use a kv.
local inputs = require "instructions.inputs"

local CALLS, TRANSACTIONS = 1000, 200

local function builds(create_topic, options)
  return function()
    local store = inputs.open()
    create_topic(store)
    return function()
      local state = assert(store:table("t", options))
      assert(state:count() == inputs.KEYS and state:close())
      return inputs.KEYS
    end
  end
end

local function twelve_partitions(store) inputs.changelog(store, { partitions = 12 }) end

local function grown(store) inputs.changelog(store, { partitions = 12, grown_from = 6 }) end

-- Each function takes a kv and its store, and returns the work to count.
local function get(kv)
  inputs.for_each_key(CALLS, function(key, value) return kv:put(key, value) end)()
  return inputs.for_each_key(CALLS, function(key) return kv:get(key) end)
end

local function miss(kv)
  return inputs.for_each_key(CALLS, function(key) return kv:get(key) == nil end)
end

local function put(kv)
  return inputs.for_each_key(CALLS, function(key, value) return kv:put(key, value) end)
end

local function with_new_keys(method)
  return function(kv)
    local last = 0
    return inputs.for_each_key(CALLS, function(_, value)
      last = last + 1
      return kv[method](kv, "user:" .. last * 7919 % 1000003, value)
    end)
  end
end

local function open_and_get(kv, store)
  put(kv)()
  return inputs.for_each_key(TRANSACTIONS, function(key) return store:kv "t":get(key) end)
end

local function tuple_prefix(kv)
  for i = 1, CALLS do assert(kv:put({ "shop", i % 50, inputs.key(i) }, inputs.value(i))) end
  return inputs.for_each_key(TRANSACTIONS, function(_, _, i)
    local count = 0
    for _ in kv:range { prefix = { "shop", i % 50 }, limit = 10 } do count = count + 1 end
    return count == 10
  end)
end

local function put_with_ttl(kv)
  return inputs.for_each_key(CALLS, function(key, value)
    return kv:put(key, value, { ttl = "30m" })
  end)
end

local function put_object(kv)
  return inputs.for_each_key(CALLS, function(key, _, i)
    return kv:put(key, { id = i, name = "Ana Lima", country = "PT", active = true, note = key })
  end)
end

local function get_object(kv)
  put_object(kv)()
  return inputs.for_each_key(CALLS, function(key) return kv:get(key) end)
end

local function build_view(kv, store)
  put_object(kv)()
  require("sediment.scheduler").blocking.host.log = function() end
  local views = { copy = { from = "t", map = function(row) return row end } }
  local job = assert(store:job { group = "g", format = "json", views = views })
  assert(job:wait() and job:close())
  return assert(store:view "copy")
end

local function get_from_view(kv, store)
  local copy = build_view(kv, store)
  return inputs.for_each_key(CALLS, function(key) return copy:get(key) end)
end

local function open_view_and_get(kv, store)
  build_view(kv, store)
  return inputs.for_each_key(TRANSACTIONS, function(key) return store:view "copy":get(key) end)
end

local function incr(kv)
  return inputs.for_each_key(CALLS, function(key) return kv:incr(key, 1, { init = 0 }) end)
end

local function transfer(kv, store)
  local payees = {}
  for i = 1, TRANSACTIONS do payees[i] = inputs.key(TRANSACTIONS + i) end
  return inputs.for_each_key(TRANSACTIONS, function(payer, _, i)
    return store:transaction(function(tx)
      tx:incr(kv, payer, -1, { init = 0 })
      tx:incr(kv, payees[i], 1, { init = 0 })
    end)
  end)
end

local function kv_row(name, beside, work_of, options)
  options = options or {}
  local function prepare()
    local store = inputs.open()
    inputs.compacted_topic(store, "t", options.partitions)
    local formats = { format = options.format, key_format = options.key_format }
    return work_of(assert(store:kv("t", formats)), store)
  end
  return { name = name, per = "call", beside = beside, prepare = prepare, since = options.since }
end

local function table_row(name, beside, create_topic, options)
  return { name = name, per = "key", beside = beside, prepare = builds(create_topic, options) }
end

local JSON = { format = "json" }

return {
  table_row("table", "read floor", inputs.clean_topic),
  table_row("table, 12 partitions", "table", twelve_partitions),
  table_row("table, 6 then 12 partitions", "table", grown),
  table_row("JSON table", "table", inputs.clean_topic, JSON),
  table_row("JSON table, 12 partitions", "JSON table", twelve_partitions, JSON),
  kv_row("kv:get", "read floor", get),
  kv_row("kv:get, empty", "kv:get", miss),
  kv_row("kv:get, JSON", "kv:get", get_object, JSON),
  kv_row("store:view, get", "kv:get, JSON", get_from_view, { format = "json", since = "1.0.0" }),
  kv_row("store:kv and get", "kv:get", open_and_get),
  kv_row("store:view and get", "store:view, get", open_view_and_get,
    { format = "json", since = "1.0.0" }),
  kv_row("kv:range, 10 tuples", "kv:get", tuple_prefix, { key_format = "tuple" }),
  kv_row("kv:put", "append", put),
  kv_row("kv:put, new key", "kv:put", with_new_keys "put"),
  kv_row("kv:add, new key", "kv:put, new key", with_new_keys "add"),
  kv_row("kv:put, 8 partitions", "kv:put", put, { partitions = 8 }),
  kv_row("kv:put, ttl", "kv:put", put_with_ttl),
  kv_row("kv:put, JSON", "kv:put", put_object, JSON),
  kv_row("kv:incr", "kv:put", incr),
  kv_row("transaction", "kv:incr", transfer),
  kv_row("transaction, 8 partitions", "transaction", transfer, { partitions = 8 }),
}
