-- The views of release 0.9.0, before, during and after the one rebuild that follows the conversion.
local Output = require "sediment.job.output"
local disk = require "disk"
local logged = require "logged"
local releases = require "releases"
local scripts = require "scripts"
local size_limits = require "sediment.job.output.size_limits"
local support = require "support"

local old = releases.build(releases.COMMITS["0.9.0"])
if not old then return pending "the git history lacks release 0.9.0" end

-- With the file `halt`, the process ends in the middle of a build.
local SCRIPT = [[
return { group = "shop", format = "json", views = {
  lines = { from = "orders", with = { "customers" }, map = function(order, view)
    if view.key == "o030" and io.open "halt" then os.exit(3) end
    return { cents = order.cents + 0, name = view:get("customers", order.customer).name }
  end },
  paid = { from = "orders", map = function(order) return order.paid and order.cents end },
  none = { from = "orders", map = function() end },
  ranking = { from = "lines", index = function(line, view)
    view:emit(line.name, line.cents, view.key)
  end },
  totals = { from = "lines", sum = function(line, view)
    view:emit(line.cents > 5 and line.name or nil, line.cents * 1000000001)
  end },
  shares = { from = "lines", decimals = 2, sum = function(line, view)
    view:emit(line.name, { net = -line.cents / 100, items = 1 })
  end },
  lists = { from = "lines", collect = function(line, view) view:emit(line.name, line.cents) end },
  counts = { from = "totals", sum = function(total, view) view:emit("all", total.count) end },
} }]]
local VIEWS = { "lines", "paid", "none", "ranking", "totals", "shares", "lists", "counts" }
local ORDERS, UNPAID = 60, 20
local REBUILDS = "an earlier release has built the views"

local WRITER = [[
local store = assert(require("sediment").open("store", { background = false }))
local orders = assert(store:kv("orders", { format = "json" }))
local customers = assert(store:kv("customers", { format = "json" }))
%s
assert(store:close())]]
local FILL = [[
assert(customers:put("c0", { name = "Ana" }) and customers:put("c1", { name = "Bo" }))
for i = 1, 60 do
  local order = { customer = i % 2 == 0 and "c0" or "c1", cents = i, paid = i % 3 > 0 }
  assert(orders:put(("o%03d"):format(i), order))
end]]

-- It is killed after its third commit.
local KILLED = [[
local Output = require "sediment.job.output"
local transact, commits = Output.transact, 0
function Output.transact(...)
  transact(...)
  commits = commits + 1
  if commits == 3 then os.execute "kill -KILL $PPID" end
end
require("sediment.job.output.size_limits").TABLE_JOB = 4000
local store = assert(require("sediment").open("store", { background = false }))
local job = assert(store:job "shop.lua")
assert(job:wait() and job:close() and store:close())
print "finished"]]

local directory

local function write_with_release(code)
  disk.write(directory .. "write.lua", WRITER:format(code))
  releases.lua(old, directory, "write.lua")
end

local function run(tree, words)
  return releases.sediment(tree, directory, "run shop.lua " .. (words or "-q"))
end

local function status_of(tree, words) return (select(2, run(tree, words))) end

local function open(readonly) return support.open(directory .. "store", { readonly = readonly }) end

-- Returns the rows of all views, which must be ready, but for the results `false`.
local function read_views(store)
  local rows = {}
  for _, name in ipairs(VIEWS) do
    local view = assert(store:kv(name))
    assert(view:ready(), name .. " is not ready")
    for key, text in view:pairs() do rows[name .. " " .. key] = text ~= "false" and text or nil end
    assert(view:close())
  end
  return rows
end

local function read_closed_store()
  local store = open(true)
  local rows = read_views(store)
  assert(store:close())
  return rows
end

local function count_records(store)
  local count = 0
  for _, name in ipairs(VIEWS) do count = count + store:topic(name):latest() end
  return count
end

-- Runs the job in small commits, and calls `f` after each. Returns their number.
local function rebuild_in_slices(store, f)
  local transact, limit, commits = Output.transact, size_limits.TABLE_JOB, 0
  finally(function() Output.transact, size_limits.TABLE_JOB = transact, limit end)
  size_limits.TABLE_JOB = 2000
  function Output.transact(...)
    transact(...)
    commits = commits + 1
    f(commits)
  end
  logged(function()
    local job = assert(store:job(directory .. "shop.lua"))
    assert(job:wait())
    assert(job:close())
  end)
  return commits
end

local function assert_raises(pattern, store, name, key)
  local view = assert(store:kv(name))
  local ok, raised = pcall(view.get, view, key)
  assert.is_false(ok)
  assert.matches(pattern, tostring(raised))
end

-- The dry run builds the views anew, and exits with 3 if they differ.
local function assert_current()
  local output, status = run(scripts.root, "--dry-run")
  assert.equal(0, status, output)
  assert.not_matches("differences", output)
end

describe("the views of 0.9.0", function()
  before_each(function()
    directory, support.now = support.foreign(), os.time() * 1000
    disk.write(directory .. "shop.lua", SCRIPT)
    write_with_release(FILL)
  end)
  after_each(support.cleanup)

  it("stay ready and right in each commit of their rebuild, and lose only `false`", function()
    assert.equal(0, status_of(old))
    local before = read_closed_store()
    assert.equal('{"count":28,"sum":924000000924}', before["totals Ana"])
    local store = open()
    local records = count_records(store)
    assert.equal(ORDERS, (store:kv "paid":count()))
    local commits = rebuild_in_slices(store, function() assert.same(before, read_views(store)) end)
    assert(commits > 5 * #VIEWS)
    assert.equal(ORDERS - UNPAID, (store:kv "paid":count()))
    assert.equal(records + UNPAID, count_records(store))
    assert.same({ "", 0 }, { run(scripts.root) })
  end)

  it("stay ready under writes, and have all of them after the rebuild", function()
    assert.equal(0, status_of(old))
    local store = open()
    local orders = assert(store:kv("orders", { format = "json" }))
    rebuild_in_slices(store, function(n)
      read_views(store)
      if n > 80 then return end
      local key = ("o%03d"):format(n * 7 % ORDERS)
      if n % 4 == 0 then return assert(orders:delete(key)) end
      assert(orders:put(key, { customer = "c1", cents = n, paid = true }))
    end)
    assert.same({ "", 0 }, { run(scripts.root) })
    assert_current()
  end)

  it("continue their rebuild after each kill", function()
    assert.equal(0, status_of(old))
    local before, log, kills = read_closed_store(), "", -1
    disk.write(directory .. "killed.lua", KILLED)
    local command = ("cd '%s' && %s killed.lua 2>&1; true"):format(directory, disk.lua())
    repeat
      log, kills = log .. scripts.shell("(" .. command .. ") 2>&1"), kills + 1
      assert.same(before, read_closed_store())
    until log:find "finished" or kills == 100
    assert(kills > #VIEWS and kills < 100, log)
    assert.equal(1, select(2, log:gsub(REBUILDS, "")))
    assert_current()
  end)

  it("pass a dry run that changes nothing, although they lose `false`", function()
    assert.equal(0, status_of(old))
    local before = disk.fingerprint(directory .. "store")
    local output, status = run(scripts.root, "--dry-run")
    assert.matches("view paid:[^\n]* " .. UNPAID .. " removed", output)
    assert.equal(0, status, output)
    assert.equal(before, disk.fingerprint(directory .. "store"))
  end)

  it("fail a dry run for a failing row, and raise from their rebuild on", function()
    write_with_release 'assert(orders:put("bad", { customer = "c0" }))'
    assert.equal(0, status_of(old))
    local before = disk.fingerprint(directory .. "store")
    local output, status = run(scripts.root, "--dry-run")
    assert.matches("failing [^\n]*bad", output)
    assert.equal(1, status)
    assert.equal(before, disk.fingerprint(directory .. "store"))
    local rows = read_closed_store()

    assert.equal(1, status_of(scripts.root))
    local store = open()
    assert_raises("row 'bad'", store, "lines", "bad")
    assert_raises("row 'bad'", store, "totals", "Ana")
    assert(store:kv "orders":delete "bad")
    assert.equal(0, status_of(scripts.root))
    assert.same(rows, read_views(store))
  end)

  it("get the fractions that a sum had left out, without an error", function()
    write_with_release 'assert(orders:put("o001", { customer = "c0", cents = 0.5 }))'
    disk.write(directory .. "shop.lua", [[return { group = "shop", format = "json", views = {
      total = { from = "orders", sum = function(order, view) view:emit("all", order.cents) end },
    } }]])
    assert.equal(0, status_of(old))
    assert.equal(0, status_of(scripts.root, "--dry-run"))
    local store = open()
    local total = assert(store:kv("total", { format = "json" }))
    assert.equal(1829, total:get("all").sum)
    rebuild_in_slices(store, function() assert(total:get("all").sum >= 1829) end)
    assert.same({ count = ORDERS, sum = 1829.5 }, (total:get "all"))
  end)

  it("raise after an unfinished first build, until this release has built them", function()
    disk.write(directory .. "halt", "")
    assert.equal(3, status_of(old))
    assert(os.remove(directory .. "halt"))
    for _, readonly in ipairs { true, false } do
      local store = open(readonly)
      for _, name in ipairs(VIEWS) do assert_raises("has not been built", store, name, "o001") end
      assert(store:close())
    end
    assert.equal(0, status_of(scripts.root))
    assert.equal('{"count":2,"sum":55}', read_closed_store()["counts all"])
  end)

  it("stay ready after an unfinished repair", function()
    assert.equal(0, status_of(old))
    local before = read_closed_store()
    disk.write(directory .. "halt", "")
    assert.equal(3, status_of(old, "--from earliest"))
    assert(os.remove(directory .. "halt"))
    local store = open()
    rebuild_in_slices(store, function() assert.same(before, read_views(store)) end)
  end)

  it("stay ready after a failed edit, if the upgrade comes with its rollback", function()
    assert.equal(0, status_of(old))
    local before = read_closed_store()
    disk.write(directory .. "shop.lua", (SCRIPT:gsub("order.cents %+", "order.cnets +")))
    assert.equal(1, status_of(old))
    assert.equal(1, status_of(scripts.root, "--dry-run"))
    disk.write(directory .. "shop.lua", SCRIPT)
    local store = open()
    rebuild_in_slices(store, function() assert.same(before, read_views(store)) end)
    assert.is_nil(store:kv "lines.memo":range { prefix = "failed/" }())
  end)

  it("have their status in a backup of 0.9.0, and are not loaded", function()
    assert.equal(0, status_of(old))
    local before = read_closed_store()
    assert.equal(0, select(2, releases.sediment(old, directory, "backup backup")))
    assert.same(before, read_views(support.open(directory .. "backup")))
    disk.write(directory .. "rows.csv", "id,n\nana,1\n")
    local output = releases.sediment(scripts.root, directory, "load none rows.csv --key id")
    assert.matches("'none' is a view of the job 'shop'", output)
  end)
end)
