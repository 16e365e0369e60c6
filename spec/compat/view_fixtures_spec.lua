-- The one rebuild of the views in each fixture of format 5.
local Output = require "sediment.job.output"
local check = require "sediment.base.check"
local core = require "sediment.core"
local disk = require "disk"
local logged = require "logged"
local releases = require "releases"
local scripts = require "scripts"
local size_limits = require "sediment.job.output.size_limits"
local support = require "support"

local EXTRACT = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"

-- The jobs of `kinds-` and `ready-` had no files.
local TOTALS = [[return { group = "totals", schema = 1, views = {
  total = { from = "%s", sum = function(n, view) view:emit("all", n) end },
} }]]
local COPIES = [[return { group = "copies", schema = 1, views = {
  copy = { from = "names", map = tostring },
} }]]

-- A job's `views` must stay ready, and get that many `records` (by default none). Its `failing`
-- views raise after the rebuild, and its `unbuilt` ones before it. `rows` are read at the end.
local AMOUNTS = { { file = "shop.lua", views = { "totals", "sorted", "top" } } }
local FIXTURES = {
  amounts = AMOUNTS,
  bookkeeping = AMOUNTS,
  modules = { { file = "gross.lua", views = { "gross" } } },
  kinds = { { file = "totals.lua", text = TOTALS:format "users", views = { "total" } } },
  -- Two failed edits have emptied `total`. The first build of `copy` has failed on every row.
  ready = {
    {
      file = "totals.lua", text = TOTALS:format "scores", views = { "total" },
      records = { total = 1 }, rows = { total = { all = '{"count":1,"sum":2}' } },
    },
    {
      file = "copies.lua", text = COPIES, unbuilt = { "copy" },
      rows = { copy = { [300] = '""' } },
    },
  },
  -- An edit of `teams` fails on the row b. A correct edit of `all` has replaced some of its values.
  rejected = {
    { file = "league.lua", failing = { "teams", "sizes" }, failure = "row 'b'" },
    {
      file = "notes.lua", views = { "all" },
      records = { all = 1 }, rows = { all = { all = "1198" } },
    },
  },
  -- An unfinished edit makes a map of the sum `points`.
  tentative = {
    {
      file = "league.lua", views = { "points", "doubled" },
      records = { doubled = 3 }, rows = { doubled = { a = "10", b = "14" } },
    },
  },
  -- A scan of `lines` and a rebuild of `prices` are unfinished; see write_views.lua.
  views = {
    {
      file = "shop.lua", failing = { "ranking", "totals", "parities" }, failure = "row 'bad'",
      views = { "lines" }, records = { lines = "some" },
    },
    {
      file = "prices.lua", views = { "prices" },
      records = { prices = "some" }, rows = { prices = { o001 = "3", o150 = "450" } },
    },
  },
}

local directory

local function assert_statuses(store, job)
  for field, status in pairs { views = "ready", failing = "ready", unbuilt = "new" } do
    for _, name in ipairs(job[field] or {}) do
      assert.equal(status, core.view_status(store:topic(name)), name)
      assert.equal(status == "ready", store:kv(name):ready(), name)
    end
  end
end

local function log_ends(store, names)
  local ends = {}
  for _, name in ipairs(names or {}) do ends[name] = store:topic(name):latest(0) end
  return ends
end

-- Calls `on_commit` before and after each of the small commits, until the end of the case.
local function watch_commits(on_commit)
  local transact, limit, path = Output.transact, size_limits.TABLE_JOB, package.path
  finally(function()
    Output.transact, size_limits.TABLE_JOB, package.path = transact, limit, path
    package.loaded.rules, package.loaded.league_rules = nil, nil
  end)
  size_limits.TABLE_JOB, package.path = 2000, directory .. "?.lua;" .. path
  function Output.transact(...)
    on_commit()
    transact(...)
    on_commit()
  end
end

-- Returns the job's error, and what it has logged.
local function run(store, job)
  local failure
  local log = logged(function()
    local running = assert(store:job(directory .. job.file))
    failure = select(2, running:wait())
    running:close()
  end)
  return failure, table.concat(log, "\n")
end

local function assert_results(store, job, ends_before)
  for name, log_end in pairs(log_ends(store, job.views)) do
    local added, expected = log_end - ends_before[name], (job.records or {})[name] or 0
    if expected == "some" and added > 0 then added = "some" end
    assert.equal(expected, added, name)
  end
  for name, rows in pairs(job.rows or {}) do
    for key, value in pairs(rows) do assert.equal(value, (store:kv(name):get(key))) end
  end
  for _, name in ipairs(job.failing or {}) do
    local view = assert(store:kv(name))
    assert.is_false(view:ready())
    assert.error_matches(function() assert(view:get "any") end, job.failure)
  end
end

local function cases(archive, job)
  before_each(function()
    directory = support.foreign()
    assert.equal(0, disk.run(EXTRACT:format(archive, directory)))
    if job.text then disk.write(directory .. job.file, job.text) end
  end)
  after_each(support.cleanup)

  -- A killed fixture is from another boot, and only a writer can redo its transactions.
  if not archive:find "killed" then
    it("have their status and a dry run's verdict before the conversion", function()
      local before = disk.fingerprint(directory .. "store")
      local store = support.open(directory .. "store", { readonly = true })
      assert_statuses(store, job)
      assert(store:close())
      local words = "run --dry-run " .. job.file
      local messages, status = releases.sediment(scripts.root, directory, words)
      assert.equal(job.failure and 1 or 0, status, messages)
      assert.equal(before, disk.fingerprint(directory .. "store"))
    end)
  end

  it("stay ready in one rebuild, unless a row fails", function()
    local store = support.open(directory .. "store")
    assert_statuses(store, job)
    local ends_before, call_count, unready = log_ends(store, job.views), 0, {}
    watch_commits(function()
      call_count = call_count + 1
      for _, name in ipairs(job.views or {}) do
        if not store:kv(name):ready() then unready[name] = true end
      end
    end)
    local failure, log = run(store, job)
    assert.matches("an earlier release has built the views", log)
    assert.matches(job.failure or "^none$", failure or "none")
    assert.same({ true, {} }, { call_count > 2, unready })
    assert_results(store, job, ends_before)

    local second_failure, second_log = run(store, job)
    assert.not_matches("comparing the views", second_log)
    assert.same({ failure, {} }, { second_failure, unready })
    assert_results(store, job, ends_before)
  end)
end

for _, kind in ipairs(check.sorted_keys(FIXTURES)) do
  for _, archive in ipairs(disk.fixtures(kind)) do
    local is_of_format_5 = archive:match "%-(%d+)" == "5"
    for _, job in ipairs(is_of_format_5 and FIXTURES[kind] or {}) do
      local title = ("the views of %s in %s"):format(job.file, archive)
      describe(title, function() cases(archive, job) end)
    end
  end
end
