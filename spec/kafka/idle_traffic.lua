-- Measures idle mirrors and following tables, each behind its own relay (README.md).
--     idle_traffic.lua BROKER_DIR PARTITIONS SECONDS
local core = require "sediment.core"
local loops = require "hosts.loops"
local relay = require "kafka.relay"
local sediment = require "sediment"

local KEYS, SETTLE_MS, REPORTS = 20, 20000, 6
local dir, partitions, seconds = arg[1], assert(tonumber(arg[2])), assert(tonumber(arg[3]))
local servers, name = io.lines(dir .. "/servers")(), "idle-" .. partitions
local config, id = { cleanup_policy = "compact", partitions = partitions }, assert(core.random_id())
local home = dir .. "/" .. id

local function fill(path)
  local store = assert(sediment.open(path))
  local topic = assert(store:topic(name, config))
  for i = 1, KEYS do assert(topic:append("k" .. i, id)) end
  store:close()
end

local function mirror(source, target, source_id)
  local running = assert(sediment.mirror {
    source = source, target = target, topic = name, source_id = source_id, scheduler = "luv",
  })
  assert(running:wait())
end

assert(loops.load_luv())
local loop, links = loops.luv(), {}

local function link(title)
  links[title] = relay.start(servers)
  return links[title].path
end

fill("kafka://" .. servers)
fill(home .. "-up")
loop.spawn(function()
  mirror(home .. "-up", link "to", id)
  mirror(link "from", home .. "-down")
  local states = {}
  for title, is_shared in pairs { memory = false, shared = true } do
    local store = assert(sediment.open(link(title), { scheduler = "luv", state_dir = home }))
    states[title] = assert(store:table(name, { follow = true, shared = is_shared }))
  end
  for _, state in pairs(states) do
    while rawget(state, "verified_ms") ~= math.huge do loop.sleep(100) end
  end
  loop.sleep(SETTLE_MS)
  local before, began_ms = {}, core.monotonic_ms()
  for title, each in pairs(links) do before[title] = each:counts() end
  for _ = 1, REPORTS do
    loop.sleep(math.floor(1000 * seconds / REPORTS))
    for title, each in pairs(links) do
      local old, new, ms = before[title], each:counts(), core.monotonic_ms() - began_ms
      print(("%4.0f s  %-6s  %.2f kB/s, %d requests for offsets, %d for metadata"):format(
        ms / 1000, title, (new.up + new.down - old.up - old.down) / ms,
        new.requests[relay.LIST_OFFSETS] - old.requests[relay.LIST_OFFSETS],
        new.requests[relay.METADATA] - old.requests[relay.METADATA]))
    end
    io.flush()
  end
  relay.close_all()
  os.exit(0)
end)
loop.run()
