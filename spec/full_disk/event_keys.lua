-- A key function and `erase` each free a full disk of an event topic's keys.
--     event_keys.lua DIRECTORY
local disk = require "disk"
local sediment = require "sediment"

local root, now = arg[1], 1700000000000
local store = assert(sediment.open(root .. "/s", {
  background = false, clock = function() return now end,
}))
assert(store:policy("p", [[return { key = function(k)
  if k.key == "old" then return "delete" end
end }]]))
-- As in compaction, what is left of the first segment must fit the reserve.
local topic = assert(store:topic("t", { segment_bytes = 2 ^ 18, policy_script = "p" }))
local KEYS = { "old", "erased", "kept" }
for i = 1, 2700 do assert(topic:append(KEYS[i % 3 + 1], ("%08d"):format(i - 1):rep(250))) end
local rows = assert(store:table("t", { shared = false }))

local function fill()
  for _, size in ipairs { "256k", "4k" } do
    local dd = "sync -f '%s'; dd if=/dev/zero bs=%s >> '%s/filler' 2> /dev/null"
    disk.run(dd:format(root, size, root))
  end
end

local function check(expected, gone)
  local count = 0
  for offset, key, value in topic:records() do
    assert(key ~= gone and value == ("%08d"):format(offset):rep(250), "wrong record " .. offset)
    count = count + 1
  end
  assert(count == expected, count .. " records are left")
  assert(rows:update() and rows:get(gone) == nil, "the table has a removed key")
end

fill()
local report = assert(store:maintain())
assert(report.failed == 0, report.reason)
check(1800, "old")
fill()
assert(topic:erase "erased")
check(900, "erased")
assert(topic:append_batch { { key = "kept", value = ("v"):rep(200000) } } and store:close())
print "the disk is freed"
