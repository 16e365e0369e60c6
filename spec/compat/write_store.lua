-- Writes one fixture with the version of Sediment on the module path: DIR/store, and in
-- DIR/contents what that version reads from it.
--     lua write_store.lua DIR closed|killed
local sediment = require "sediment"
local dump = require "compat.dump"

local directory, ending = arg[1], arg[2]
local now = 1700000000000 - 60000
local options = { background = false, clock = function() return now end }
local store = assert(sediment.open(directory .. "/store", options))

-- Defaults are part of the store from format version 2 on.
if store.defaults then
  options.defaults = { retention_ms = -1, min_cleanable_dirty_ratio = 0.25 }
  options.options = { ["offsets.retention.minutes"] = 20160 }
  assert(assert(sediment.open(directory .. "/store", options)):close())
end

local function compact(topic)
  assert(topic:roll())
  assert(topic:compact { force = true })
end

local events = assert(store:topic("events", {
  partitions = 2, retention_ms = -1, segment_bytes = 600, index_interval_bytes = 50,
}))
for i = 1, 60 do
  assert(events:append("key" .. i, "value\0\255" .. i, {
    timestamp = now + i, partition = i % 2, headers = { { "n", i }, { "null" } },
  }))
end
assert(events:append(nil, "", { partition = 1 }))
assert(events:delete_records(3, 0))

local codecs = assert(store:topic("codecs", { retention_ms = -1 }))
for _, codec in ipairs { "none", "gzip", "snappy", "lz4", "zstd" } do
  local batch = {}
  for i = 1, 5 do batch[i] = { key = codec .. i, value = codec:rep(20) } end
  assert(codecs:append_batch(batch, { compression = codec }))
end

-- One tombstone is purged, which raises the purge floor. The other keeps its delete horizon.
local prices = assert(store:topic("prices", {
  cleanup_policy = "compact", delete_retention_ms = 1000,
}))
for i = 1, 12 do assert(prices:append("p" .. i % 4, i)) end
assert(prices:append("p0", nil))
compact(prices)
now = now + 2000
assert(prices:append("p1", nil))
compact(prices)
assert(assert(store:table("prices", {
  snapshot = true,
  schema = "1",
  decode = function(value) return { price = tonumber(value), saved = { true, 0.5, "text" } } end,
})):close())

assert(store:policy("last-two", 'return { key = function() return "keep", 2 end }'))
local history = assert(store:topic("history", {
  cleanup_policy = "compact", policy_script = "last-two",
}))
for i = 1, 5 do assert(history:append("k", i)) end
compact(history)

local consumer = assert(store:consumer { group = "billing", topics = { "events" } })
assert(consumer:poll())
assert(consumer:commit({ events = { [0] = { offset = 10, metadata = "note" }, [1] = 20 } },
  { sync = true }))
if ending == "closed" then assert(consumer:close()) end

-- Without a background thread, these last records stay in the shared append buffers.
for p = 0, 1 do assert(events:flush(p)) end
for p = 0, 1 do assert(events:append("buffered", p, { partition = p })) end
assert(prices:append("buffered", 13))

local contents = assert(io.open(directory .. "/contents", "w"))
assert(contents:write(table.concat(dump(store), "\n"), "\n"))
assert(contents:close())

if ending == "killed" then os.execute "kill -KILL $PPID" end
assert(store:close())
