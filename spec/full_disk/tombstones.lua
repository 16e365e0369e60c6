-- A full disk takes the unread tombstones and expired keys of a kv if that frees space.
--     tombstones.lua DIRECTORY
local disk = require "disk"
local sediment = require "sediment"

local root, now = arg[1], 1700000000000
local store = assert(sediment.open(root .. "/s", {
  background = false, clock = function() return now end,
}))
local names = { "few", "deleted", "expired" }
local few, deleted, expired = store:kv "few", store:kv "deleted", store:kv "expired"
assert(few:put("a", "1") and deleted:put("a", "1") and expired:put("a", "1"))
local consumer = assert(store:consumer { group = "g", topics = names })
assert(#consumer:poll() == 3 and consumer:commit() and consumer:close())

local function pass(hours)
  for _ = 1, hours do
    now = now + 3600001
    store:maintain()
  end
end

local function size_of(name) return store:topic(name):stats().partitions[0].size end

assert(few:delete "a")
for i = 1, 2000 do
  local key = ("%04d"):format(i):rep(100)
  assert(deleted:put(key, "v") and deleted:delete(key))
  assert(expired:put(tostring(i), key, { ttl = "390m" }))
end
pass(5)
assert(size_of "deleted" > 800000 and size_of "expired" > 800000)

local function fill()
  for _, size in ipairs { "256k", "4k" } do
    local dd = "sync -f '%s'; dd if=/dev/zero bs=%s >> '%s/filler' 2> /dev/null"
    disk.run(dd:format(root, size, root))
  end
end

fill()
pass(1)
assert(size_of "deleted" < 10000, "the tombstones remain")
fill()
pass(1)
assert(size_of "expired" < 200000, "the expired values remain")
assert(os.remove(root .. "/filler"))
consumer = assert(store:consumer { group = "g", topics = { "few" } })
assert(assert(consumer:poll())[1].key == "a")
assert(consumer:close() and store:close())
print "the disk is freed"
