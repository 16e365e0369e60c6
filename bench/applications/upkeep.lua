-- The rows for work that a kv does by itself: building its file from the log, and expiry.
local sediment = require "sediment"

local upkeep = {}

--- A build with order against one without, as after a power failure.
---@type bench.application
function upkeep.ordered_build(directory)
  local KEYS, VALUE, path = 500000, ("v"):rep(100), directory .. "/store"
  local writer = assert(sediment.open(path, { background = false }))
  local topic = assert(writer:topic("t", { cleanup_policy = "compact" }))
  for i = 1, KEYS do assert(topic:append(("key-%012d"):format(i * 7919 % 2000003), VALUE)) end
  assert(writer:close())

  local function build(is_ordered)
    os.execute(("rm -f %s/sediment.table-*"):format(path))
    local store = assert(sediment.open(path, { background = false }))
    local began = os.clock()
    local kv = assert(store:kv("t", { ordered = is_ordered }))
    assert(kv:count() == KEYS)
    local seconds = os.clock() - began
    if is_ordered then
      local count, last = 0, ""
      for key in kv:range {} do
        assert(key > last)
        count, last = count + 1, key
      end
      assert(count == KEYS)
    end
    os.execute(("rm -f %s/sediment.table-*"):format(path)) -- Closing would sync it.
    assert(store:close())
    collectgarbage()
    return seconds
  end
  return function() return build(true), build(false) end
end

--- Background CPU time against elapsed time, with deadlines that are spread over a day.
---@type bench.application
function upkeep.expiry(directory)
  local KEYS, VALUE, DAY_MS, SECONDS = 1000000, ("v"):rep(300), 86400000, 3
  local options = { log_cleaner_enable = false } -- The first compaction is not part of expiry.
  local store = assert(sediment.open(directory .. "/store", { options = options }))
  local kv = assert(store:kv "sessions")
  for i = 1, KEYS do
    local ttl = math.ceil((i * 7919 % KEYS + 1) * DAY_MS / KEYS)
    assert(kv:put(("session:%016d"):format(i), VALUE, { ttl = ttl .. "ms" }))
  end
  os.execute "sleep 5"
  local function round()
    local began, count = os.clock(), kv:count()
    os.execute("sleep " .. SECONDS)
    local seconds = os.clock() - began
    assert(kv:count() < count, "no session has expired")
    return seconds, SECONDS
  end
  return round, function() assert(store:close()) end
end

return upkeep
