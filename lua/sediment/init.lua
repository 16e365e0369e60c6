--- Sediment: an embedded log store with Apache Kafka's storage semantics and bytes on disk.
---
---     local sediment = require "sediment"
---     local store = assert(sediment.open "/var/lib/app/log")
---     local topic = assert(store:topic("prices", { cleanup_policy = "compact" }))
---     topic:append("EUR", "1.0842")
---     for offset, key, value, timestamp in topic:records() do print(offset, key, value, timestamp) end
---
--- A runtime failure is returned as `nil, message, code`; misuse (a wrong type, an unknown option, use after close) is raised. Every
--- method is described in sediment/types.lua and sediment/types/policy.lua. The module has no state of its own and sets no globals; load
--- it in any process, but open stores after the last fork: handles from before it answer `forked` in the child.

if not _VERSION:find "^Lua 5%.[345]$" and not rawget(_G, "jit") then
  error("Sediment needs Lua 5.3, 5.4, 5.5 or LuaJIT; this is " .. _VERSION, 2)
end

-- The two Lua ABIs differ: a C module for the other one is found and cannot be loaded.
local found, core = pcall(require, "sediment.core")
if not found then
  local other = tostring(core):find("undefined symbol: lua", 1, true) and
    "sediment: the C module on package.cpath was built for a Lua other than " .. (rawget(_G, "jit") and "LuaJIT" or _VERSION) .. ": "
  error((other or "") .. tostring(core), 2)
end

local INTERFACE = 4
if core.interface ~= INTERFACE then
  error(("sediment: the Lua files need interface %d, the C module %s has interface %d"):format(
          INTERFACE, tostring(core._VERSION), core.interface or 1) ..
        ": they come from different installations (a running nginx keeps the old C module until a full restart)")
end

require "sediment.base.compiled"
local address = require "sediment.base.address"
local all_partitions = require "sediment.base.all_partitions"
local check = require "sediment.base.check"
local lazy = require("sediment.lazy").func

local Store, Topic = core.store, core.topic
local close, flush, maintain = Store.close, Topic.flush, Store.maintain

-- Without append_async nothing is in flight. Closing then loads no file, which could fail.
local function if_async(name, wrapped, plain)
  return function(...)
    if package.loaded["sediment.local.append_async"] then return wrapped(...) end
    return check.relay_to(2, name, pcall(plain, ...))
  end
end

local ASYNC, GROUPS = "sediment.local.append_async", "sediment.local.groups"
Topic.append_async, Store.pending, Store.deliver = lazy(ASYNC, "append"), lazy(ASYNC, "pending"), lazy(ASYNC, "deliver")
Topic.flush = if_async("flush", lazy("sediment.base.pending", function(pending) return pending.flushing(core.life, flush) end), flush)
Store.close = if_async("close", lazy("sediment.base.pending", function(pending)
  return pending.closing(core.life, close, nil, require(ASYNC).give_up)
end), close)
Store.table = lazy("sediment.table", "open")
Store.metrics = lazy("sediment.admin.metrics", "of")
Store.consumer = lazy("sediment.local.backend", "open")
Store.groups, Store.group, Store.delete_group = lazy(GROUPS, "names"), lazy(GROUPS, "describe"), lazy(GROUPS, "delete")
Store.maintain = lazy(GROUPS, function(groups) return groups.maintaining(maintain) end)
local import = Store.import
Store.import = lazy("sediment.admin.partitioning", function(partitioning) return partitioning.importing(import) end)
for _, name in ipairs { "explain", "erase" } do
  Topic[name] = lazy("sediment.admin.call", function(admin) return admin.topic_method(name) end)
end
Topic.records, Topic.roll = all_partitions.records(Topic.records), all_partitions.roll(Topic.roll)

local function results(...) return ... end

-- A cluster's store is a module of its own, which needs a library that nothing else needs.
local function open_cluster(path, options)
  local there, kafka = pcall(require, "sediment.kafka")
  if there then return kafka.open(path, options) end
  local why = tostring(kafka):gsub("not found:.*", "not found"):gsub("%s+", " ")
  return nil, ("%s: stores on a Kafka cluster need the module sediment.kafka, which is missing or does not load: " ..
    "install librdkafka (Debian: librdkafka1), and build with librdkafka-dev, " ..
    "or install the rock sediment-kafka (%s)"):format(path, why), "unsupported"
end

local function opened(ok, ...)
  if ok then return ... end
  check.raise_to(3, "open", 0, (...))
end

local function open_either(...)
  local wrong = address.wrong((...))
  if wrong then check.refuse("open", 1, "path: " .. wrong, 0) end
  return (address.is_cluster((...)) and open_cluster or core.open)(...)
end

-- sediment.open(path [, options]); described in sediment/types.lua.
local function open(...) return results(opened(pcall(open_either, ...))) end

---@class sediment
---@field _VERSION string
---@field open fun(path: string, options?: sediment.open_options): sediment.store?, string?, string?
---@field restore fun(url: string, dir: string, options?: table): table[]?, string?, string?
---@field open_partition fun(dir: string): sediment.partition?, string?, string?
return {
  _VERSION = core._VERSION,
  open = open,
  restore = core.restore,
  open_partition = core.open_partition,
}
