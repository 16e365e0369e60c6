-- Fills the empty file system at DIRECTORY, including the room of the store's reserve. A program
-- that repeats its declarations must still start, beside another process and after it.
--     declarations.lua FILE_SYSTEM DIRECTORY
local disk = require "disk"
local sediment = require "sediment"

local file_system, root, role = arg[1], arg[2], arg[3]
local SCRIPT = "return { key = function() end }"

require("sediment.scheduler").blocking.host.log = function() end

local function declare()
  local store = assert(sediment.open(root .. "/s", {
    background = false, defaults = { retention_ms = "30d", segment_ms = "1d" },
    options = { offsets_retention_minutes = 600 },
  }))
  assert(store:set_defaults { delete_retention_ms = "2d" })
  assert(store:policy("p", SCRIPT))
  assert(store:topic("carts", { cleanup_policy = "compact", policy_script = "p" }))
  local tasks = assert(store:topic("tasks", { retention_bytes = "1GB", retention_groups = "g" }))
  local carts = assert(store:kv "carts")
  assert(store:kv "unused")
  assert(store:table "carts")
  assert(store:queue("tasks", { group = "workers" }))
  assert(store:queue("carts", { group = "changes", latest = true }))
  return store, carts, tasks
end

if role == "restart" then
  local _, carts = declare()
  assert(carts:get "ana" == "open")
  os.exit(0)
end

local function fill()
  -- A worker rewrites its group's file, for which btrfs needs the reserve.
  if file_system ~= "btrfs" then disk.write(root .. "/s/sediment.reserve", "") end
  for _, size in ipairs { "256k", "4k" } do
    local dd = "sync -f '%s'; dd if=/dev/zero bs=%s >> '%s/filler' 2> /dev/null"
    disk.run(dd:format(root, size, root))
  end
end

local function restart()
  fill()
  assert(disk.run(("%s %s - '%s' restart"):format(arg[-1], arg[0], root)) == 0)
end

local store, carts, tasks = declare()
assert(carts:put("ana", "open", { sync = true }) and tasks:append("k", "v", { sync = true }))
restart()
store:close() -- It may find no room for the append buffers.
restart()
print "every start has succeeded"
