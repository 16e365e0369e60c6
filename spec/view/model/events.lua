-- What can happen in a history of the model test. Each event is a function of the world.
local Random = require "lifecycle.random"
local World = require "view.model.world"
local copy = require("lifecycle.model").copy
local disk = require "disk"
local oracle = require "view.model.oracle"
local scripts = require "view.model.scripts"
local support = require "support"

local events = {}

local HOUR, INPUTS, VIEWS = World.HOUR, World.INPUTS, scripts.VIEWS
local CROWD = 130 -- The job refreshes 100 readers without a scan.

-- ---- the inputs ----

function events.write(world) world:write(world:int(1, 60)) end

function events.hours(world) world:pass(3 * HOUR) end

--- Compaction removes tombstones that the job has not read, and its group expires.
function events.weeks(world)
  for _ = 1, 3 do world:pass(9 * 24 * HOUR) end
end

function events.erase(world)
  local key = world:new_key "orders"
  assert(world.store:topic("orders"):erase(key))
  world.rows.orders[key] = nil
end

function events.recreate(world)
  local name = world:pick(INPUTS)
  assert(world.store:delete_topic(name))
  world:create(name)
  world:write(world:int(0, 80))
end

-- ---- any topic ----

function events.add_partitions(world)
  local name = world:pick { world:pick(INPUTS), world:pick(VIEWS), world:pick(VIEWS) .. ".memo" }
  local topic = world.store:topic(name)
  if topic then assert(topic:alter { partitions = topic:partitions() + world:int(1, 2) }) end
  world:write(world:int(0, 40))
end

local function forget_deleted_rows(rows, topic)
  local is_kept = {}
  for p = 0, topic:partitions() - 1 do
    for _, key, text in topic:records { partition = p } do
      if rows[key] and rows[key].text == text then is_kept[key] = true end
    end
  end
  for key in pairs(rows) do rows[key] = is_kept[key] and rows[key] or nil end
end

--- No record reports the rows that this removes.
function events.delete_records(world)
  local name = world:pick(world:one_in(3) and VIEWS or INPUTS)
  local topic = world.store:topic(name)
  if not topic then return end
  local p = world:int(0, topic:partitions() - 1)
  assert(topic:alter { cleanup_policy = "compact,delete", retention_ms = -1 })
  assert(topic:delete_records(math.max(topic:earliest(p), topic:latest(p) - world:int(0, 9)), p))
  if world.rows[name] then forget_deleted_rows(world.rows[name], topic) end
end

local function back_up(world)
  assert(disk.run(("rm -rf '%s.backup'"):format(world.path)) == 0)
  assert(world.store:backup(world.path .. ".backup"))
  return copy(world.rows)
end

--- The backup may be of a job at work, and of another script.
function events.restore(world)
  local rows
  local first_cut = world.cuts.first
  if world:one_in(2) then
    rows = back_up(world)
  else
    world:run { mode = "follow", meanwhile = function()
      events.write(world)
      rows = back_up(world)
    end }
  end
  events.write(world)
  if world:one_in(2) then events.edit(world) end
  world:run {}
  assert(world.store:close())
  local path = world.path
  assert(disk.run(("rm -rf '%s' && mv '%s.backup' '%s'"):format(path, path, path)) == 0)
  world.store, world.rows, world.cuts.first = support.open(world.path), rows, first_cut
  if world:one_in(2) then events.write(world) end
  world:settle()
end

-- ---- the job ----

function events.settle(world) world:settle() end

function events.crash(world) world:run { fuse = world:int(1, 12) } end

function events.edit(world) world:edit(scripts.LETTERS) end

function events.group(world) world.group = "g" .. world:int(1, 3) end

function events.earliest(world) world:run { mode = "earliest", fuse = world:int(0, 12) } end

function events.forget(world) world.store:delete_group(world.group) end

--- Neither a restart nor a rebuild logs a failure again.
function events.unchanged(world)
  world:settle()
  world:run { mode = world:pick { "once", "earliest" } }
  assert(not world.log:find "lacks %l+ ", world.log)
end

--- A rollback ends the errors of an edit, also after kills.
function events.bad_edit(world)
  world:settle()
  local old, at = world.choice, world:int(1, #scripts.CHOSEN)
  world:edit(world:pick { scripts.TYPO, scripts.FAILING_GROUPS, scripts.LETTERS }, at)
  local failing = oracle(world.rows, old)[scripts.CHOSEN[at]].failing
  world:run { may_raise = true }
  world.choice = old
  world:delete_orders(failing) -- The edit may have given those results.
  world:run { fuse = world:int(1, 12), may_raise = true }
  world:settle()
end

--- Kills do not start a rebuild over, and `complete` reports its end.
function events.interrupted_rebuild(world)
  world:settle()
  local old, has_begun = world.choice, false
  repeat events.edit(world) until world.choice ~= old
  assert(not world:is_complete(), "the views are complete before their rebuild")
  for _ = 1, 60 do
    world:run { fuse = world:int(20, 60) }
    if world:is_complete() then return world:settle() end
    assert(not (has_begun and world.log:find "comparing"), "the rebuild has started over")
    has_begun = true
    world:count "kills within a rebuild"
  end
  error "the rebuild does not end"
end

local function ends_of(topic)
  local ends = {}
  for p = 0, topic:partitions() - 1 do ends[p] = topic:latest(p) end
  return ends
end

-- After partitions were added, a write also leaves tombstones in the key's earlier ones.
local function check_writes(world, name, before, ends)
  local after = world:contents(name)
  for p, from in pairs(ends) do
    local is_written = {}
    for _, key in world.store:topic(name):records { partition = p, from = from } do
      local is_needed = not is_written[key] and before[key] ~= after[key]
      assert(is_needed, ("view %s has a needless write of %q"):format(name, key))
      is_written[key] = true
      world:count "writes of rebuilds"
    end
  end
end

--- Even with kills, a rebuild writes each key that differs once, and no other.
function events.quiet_rebuild(world)
  local old, group = world.choice, world.group
  if world:one_in(4) then events.group(world) else events.edit(world) end
  local new, new_group = world.choice, world.group
  for _, name in ipairs(scripts.CHOSEN) do -- A correction would write some keys twice.
    world:delete_orders(oracle(world.rows, new)[name].failing)
  end
  world.choice, world.group = old, group
  world:settle()
  local before, ends = {}, {}
  for _, name in ipairs(scripts.CHOSEN) do
    before[name], ends[name] = world:contents(name), ends_of(world.store:topic(name))
  end
  world.choice, world.group = new, new_group
  for _ = 1, world:int(0, 2) do world:run { fuse = world:int(1, 20), may_raise = true } end
  if world:run {} then return end
  world:check(world.reported_failing)
  for _, name in ipairs(scripts.CHOSEN) do check_writes(world, name, before[name], ends[name]) end
end

-- ---- the views and their memos ----

local function write_to_view(world)
  world.is_tampered = true
  world:with_table(world:pick(VIEWS), function(view)
    local function some_key()
      return view:ceiling(world:pick { "", "1", "c", "o", "s", "x" }) or "none"
    end
    for _ = 1, world:int(1, 3) do
      local key = world:pick { "c1", "n", "o1", "x\0o1\0", "stray", some_key(), some_key() }
      assert(view:put(key, world:pick { "7", "not json", '{"sum":1,"count":900}' }))
      assert(view:delete(some_key()))
    end
  end)
end

--- Compaction may even remove the tombstones before the job runs.
function events.outside_write(world)
  world:settle()
  write_to_view(world)
  if world:one_in(3) then events.weeks(world) end
  if world:one_in(2) then events.crash(world) end
  world:settle()
end

function events.delete_view(world) world.store:delete_topic(world:pick(VIEWS)) end

function events.delete_memo(world)
  world.store:delete_topic(world:pick(VIEWS) .. ".memo")
  world:run { mode = "earliest" }
end

--- Once the repair has committed, a plain run continues it.
function events.alter_memo(world)
  world:settle()
  world:with_table(world:pick(VIEWS) .. ".memo", function(memo)
    local keys = { "a", "p", "gstray", "rstray", "wstray", "failed/row/stray", "failed/stray" }
    for key in memo:range() do keys[#keys + 1] = key end
    for _ = 1, world:int(1, 12) do
      local text = world:pick { "junk", "", "900 0 7", "5 2 c1", memo:get(world:pick(keys)) }
      assert(memo:put(world:pick(keys), text))
      assert(memo:delete(world:pick(keys)))
    end
  end)
  if world:one_in(2) then events.write(world) end
  world:run { mode = "earliest", fuse = world:one_in(2) and world:int(2, 40) or nil }
  world:settle()
end

-- ---- while the job runs ----

--- The rows change while the job works, also during a rebuild.
function events.follow(world)
  local is_killed = world:one_in(2)
  local has_raised = world:run { mode = "follow", is_killed = is_killed, meanwhile = function(pid)
    for _ = 1, world:int(1, 10) do events.write(world) end
    if is_killed then os.execute("kill -9 " .. pid) end
  end }
  if has_raised or not is_killed then world:check(world.reported_failing) end
end

--- Its `wait` covers the rebuild, outside writes and the views of views.
function events.standby(world)
  world:settle()
  if world:one_in(2) then events.group(world) end
  world:run { mode = "follow", tampers = true, meanwhile = function()
    local job = world:open_job()
    for _ = 1, 3 do
      world:write(world:int(1, 20))
      if world:one_in(2) then write_to_view(world) end
      world:wait(job)
      assert(job:stats().state == "standby" and job:stats().complete, "no complete standby")
      world:check(job:stats().failing_rows)
    end
    assert(job:close())
  end }
end

local LIVE = { "write", "hours", "recreate", "add_partitions", "delete_records", "delete_view" }

local function catch_up(world, job)
  world:wait(job)
  world:check(job:stats().failing_rows)
end

--- None of these events needs a restart. Each is checked before another rebuild can hide it.
function events.live(world)
  world:settle()
  world:with_job(function(job)
    for _, name in ipairs(LIVE) do
      assert(job:run(0))
      events[name](world)
      catch_up(world, job)
    end
  end)
end

--- The same for a job that is stopped meanwhile.
function events.absence(world)
  world:settle()
  for _, name in ipairs { "weeks", "delete_records", world:pick(LIVE) } do
    events.write(world)
    events[name](world)
    world:with_job(function(job) catch_up(world, job) end)
  end
end

--- Transactions commit between the calls of the functions, also while the job prepares a commit.
--- Such traffic has no exception, so the check of the commits cannot pass for lack of any.
function events.traffic(world)
  world:settle()
  local random, left = world.random, 0
  world.random = Random.new(world:int(1, 1e6)) -- The number of calls must not affect later events.
  local function interrupt()
    if left == 0 or not world:one_in(12) then return end
    left = left - 1
    world:write(2)
  end
  local consistent, all = world:with_job(function(job)
    assert(job:wait(60000))
    for _ = 1, 20 do
      left = 4
      world:write(4)
      assert(job:wait(60000))
    end
    left = 0
    catch_up(world, job)
  end, interrupt)
  world.random = random
  assert(consistent > all / 2, ("%d of %d commits are consistent"):format(consistent, all))
end

-- ---- a key with many readers ----

local function write_crowd(world, step, is_deleted)
  world:with_table("orders", function(orders)
    for i = world:int(1, step), CROWD, step do
      local text = not is_deleted and world:new_text("orders", "popular") or nil
      world:set(orders, "orders", "crowd" .. i, text)
    end
  end)
end

local function change_popular(world)
  local text = ('{"region":"r%d","limit":%d}'):format(world:int(1, 999), world:int(1, 999))
  world:with_table("customers", function(tbl) world:set(tbl, "customers", "popular", text) end)
end

--- The scan of its readers is killed, while they and the key itself keep changing.
function events.popular_key(world)
  world:edit(scripts.JOINS)
  change_popular(world)
  write_crowd(world, 1)
  world:run {}
  change_popular(world)
  world:run { fuse = 4, commit_bytes = World.USUAL_BYTES } -- after the commit that saves the scan
  for _ = 1, 2 do
    change_popular(world)
    world:run { mode = "scan", fuse = world:int(7, 14) }
    if not world.reported_failing then world:count "kills within a scan" end
    write_crowd(world, 20, world:one_in(2))
  end
  world:settle()
  write_crowd(world, 1, true)
end

return events
