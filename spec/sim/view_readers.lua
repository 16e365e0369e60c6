-- One random history of the readers of a view, for lua_history.c. Each reader keeps a copy of the
-- view. If a power failure took back a row that a reader has seen, the view would never write that
-- row's tombstone, and the copy would keep the row. READER=NAME runs only one reader.
local sim, seed, verbose = ...

-- Time passes only in these calls, so the history is the same on any machine.
local core, now = require "sediment.core", 0
function core.sleep_ms(ms) now = now + 3 * math.ceil(ms) end
function core.monotonic_ms()
  now = now + 1
  return now // 3
end
rawset(os, "clock", function() return 0 end)

local sediment = require "sediment"

local ROUNDS, KEYS, PAUSE = 12, 6, 600
local random = math.random
math.randomseed(seed)
require("sediment.scheduler").blocking.host.log = verbose and print or function() end

local SCRIPT = { group = "views", schema = 1, format = "json", views = {
  active = { from = "keys", map = function(n) return n end },
} }

local function open_store(on, path)
  sim.use(on)
  return assert(sediment.open(path, {
    background = false, clock = function() return 1700000000000 end,
  }))
end

local function rows_of(store, name)
  local tbl, rows = assert(store:table(name)), {}
  for key, text in tbl:pairs() do rows[key] = text end
  tbl:close()
  return rows
end

local function shown(rows)
  local words = {}
  for key, text in pairs(rows) do words[#words + 1] = key .. "=" .. text end
  table.sort(words)
  return "{" .. table.concat(words, " ") .. "}"
end

local function set(tbl, key, text, options)
  if text then assert(tbl:put(key, text, options)) else assert(tbl:delete(key, options)) end
end

-- ---- the readers ----

-- Each reads all of the view's new records, and returns its copy. `remote` is a store on a machine
-- that keeps its power. Closing can sync, so a reader stays in `open` until the power has failed.
local readers = {}

local function each_task(store, open, f)
  open.reader = open.reader or assert(store:queue("active", { group = "workers" }))
  while true do
    local task, message = open.reader:take()
    if not task then return assert(not message, message) end
    f(task, task.records[1])
  end
end

function readers.queue_with_transactions(store, open)
  local copy = assert(store:kv "copy")
  each_task(store, open, function(task, record)
    assert(store:transaction(function(tx)
      local key, text = record.key, record.value
      if text then tx:put(copy, key, text) else tx:delete(copy, key) end
      tx:ack(task)
    end, { sync = random(2) == 1 }))
  end)
  return rows_of(store, "copy")
end

function readers.queue_with_effects(store, open, remote)
  local copy = assert(remote:kv "copy")
  each_task(store, open, function(task, record)
    set(copy, record.key, record.value)
    assert(open.reader:ack(task))
  end)
  return rows_of(remote, "copy")
end

function readers.mirror(store, open, remote)
  open.reader = open.reader
    or assert(sediment.mirror { source = store, target = remote, topic = "active" })
  assert(open.reader:wait(1e6))
  return rows_of(remote, "active")
end

local function run_job(store, open, script)
  script.group, script.schema = "reader", (script.tables or script.views) and 1
  script.topics = not script.views and { "active" } or nil
  open.reader = open.reader or assert(store:job(script))
  assert(open.reader:wait(1e6))
  return rows_of(store, "copy")
end

function readers.job_with_tables(store, open)
  return run_job(store, open, {
    tables = { copy = {} },
    on_record = function(record, db) set(db.copy, record.key, record.value) end,
  })
end

function readers.job_with_views(store, open)
  return run_job(store, open, {
    format = "json", views = { copy = { from = "active", map = function(n) return n end } },
  })
end

function readers.job_at_least_once(store, open)
  local copy = assert(store:kv "copy")
  return run_job(store, open, {
    on_record = function(record) set(copy, record.key, record.value, { sync = true }) end,
  })
end

-- ---- the history ----

local function write(keys)
  for _ = 1, random(3) do
    local text = random(2) == 1 and tostring(random(999)) or nil
    set(keys, "k" .. random(KEYS), text, { sync = random(2) == 1 })
  end
end

-- Checks what the last power failure has left, and returns the disk after the next.
local function run_round(name, disk, remote)
  local store, open = open_store(disk, "/sim/store"), {}
  local keys, job = assert(store:kv "keys"), assert(store:job(SCRIPT))
  assert(job:wait(1e6))
  local expected, found = shown(rows_of(store, "keys")), shown(readers[name](store, open, remote))
  assert(found == expected, ("the copy of %s has %s, not %s"):format(name, found, expected))
  for _ = 1, random(3) do
    write(keys)
    now = now + PAUSE
    assert(job:run(0))
    assert(shown(rows_of(store, "active")) == shown(rows_of(store, "keys")), "no commit")
    readers[name](store, open, remote)
  end
  write(keys)
  local crashed = sim.after_power_failure(disk, true)
  open.reader:close()
  assert(job:close() and store:close())
  return crashed
end

local function run_history(name)
  local disks = { sim.new(), sim.new() }
  local remote = open_store(disks[1], "/sim/remote")
  for _ = 1, ROUNDS do disks[#disks + 1] = run_round(name, disks[#disks], remote) end
  assert(remote:close())
  return disks
end

local names = { os.getenv "READER" }
if not names[1] then names = require("sediment.base.check").sorted_keys(readers) end
for _, name in ipairs(names) do
  local disks = run_history(name)
  collectgarbage() -- Handles refer to their disk until they are collected.
  collectgarbage()
  for _, disk in ipairs(disks) do sim.free(disk) end
end
return #names * (ROUNDS - 1)
