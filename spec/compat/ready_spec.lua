-- Which views the conversion finds ready: in a stored fixture, and in stores that did not save it.
local disk = require "disk"
local logged = require "logged"
local mirrored = require "mirrored"
local releases = require "releases"
local scripts = require "scripts"
local support = require "support"

local EXTRACT = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"

local function is_ready(store, name) return assert(store:kv(name)):ready() end

-- The memos of these views do not show whether they are ready. `total` was built, and two failed
-- edits have left it empty. `copy` has failed on every row, and a restart has retried only some.
for _, archive in ipairs(disk.fixtures "ready") do
  describe("the views in " .. archive, function()
    after_each(support.cleanup)

    it("are ready as their jobs have saved it, whatever rows they have", function()
      local directory = support.foreign()
      assert.equal(0, disk.run(EXTRACT:format(archive, directory)))
      local store = support.open(directory .. "store")
      local total, copy = assert(store:kv "total"), assert(store:kv "copy")
      assert.same({ true, 0 }, { total:ready(), (total:count()) })
      assert.is_false(copy:ready())
      assert.matches("has not been built", tostring(select(2, pcall(copy.count, copy))))
      logged(function()
        local views = { copy = { from = "names", map = tostring } }
        local job = assert(store:job { group = "copies", schema = 1, views = views })
        assert(job:wait() and job:close())
      end)
      assert.same({ true, 300 }, { copy:ready(), (copy:count()) })
    end)
  end)
end

local SCRIPT = [[return { group = "g", views = {
  total = { from = "scores", sum = function(n, view) %s end },
  copy = { from = "total", map = function(total) return total end },
  empty = { from = "scores", map = function() end },
} }]]
local GOOD, TYPO = "view:emit('all', n)", "view:emti('all', n)"
-- The process ends during the build, as in a crash.
local EXITS = "if view.key == 'bo' then os.exit(3) end view:emit('other', n)"

local WRITER = [[
package.path = %q .. package.path
local store = assert(require("sediment").open("store", { background = false }))
local scores = assert(store:kv "scores")
%s
assert(store:close())]]

local function cases(release)
  local old = releases.build(releases.COMMITS[release])
  if not old then return pending("needs " .. release .. " in the git history") end
  local directory

  local function write_with_release(code)
    local support_path = scripts.root .. "/spec/support/?.lua;"
    disk.write(directory .. "write.lua", WRITER:format(support_path, code))
    releases.lua(old, directory, "write.lua")
  end

  local function run(tree, code, words)
    disk.write(directory .. "views.lua", SCRIPT:format(code))
    return (select(2, releases.sediment(tree, directory, "run -q views.lua " .. (words or ""))))
  end

  local function answers()
    local reader = support.open(directory .. "store", { readonly = true })
    return { is_ready(reader, "total"), is_ready(reader, "copy"), is_ready(reader, "empty") }
  end

  before_each(function()
    directory, support.now = support.foreign(), os.time() * 1000
    write_with_release 'assert(scores:put("ana", "1") and scores:put("bo", "2"))'
  end)
  after_each(support.cleanup)

  it("is true for its views, and stays so in a repair by this tree", function()
    assert.equal(0, run(old, GOOD))
    assert.same({ true, true, true }, answers())
    run(scripts.root, EXITS, "--from earliest")
    assert.same({ true, true, true }, answers())
  end)

  it("is false during its first build", function()
    assert.equal(3, run(old, EXITS))
    assert.same({ false, false, false }, answers())
  end)

  if release == "0.7.0" then return end

  it("is false only for the view that an unfinished edit has added", function()
    assert.equal(0, run(old, GOOD))
    local added = 'added = { from = "scores", map = function() os.exit(3) end }, empty ='
    disk.write(directory .. "views.lua", (SCRIPT:format(GOOD):gsub("empty =", added)))
    assert.equal(3, (select(2, releases.sediment(old, directory, "run -q views.lua"))))
    assert.same({ true, true, true }, answers())
    assert.is_false(is_ready(support.open(directory .. "store"), "added"))
  end)

  it("is false for a table that has replaced a view, which stays readable", function()
    assert.equal(0, run(old, GOOD))
    write_with_release 'assert(store:delete_topic "copy" and store:kv "copy":put("mine", "1"))'
    assert.same({ true, false, true }, answers())
    assert.equal("1", (support.open(directory .. "store"):kv "copy":get "mine"))
  end)

  it("is false after its first build has failed on every row", function()
    run(old, TYPO)
    assert.same({ false, false, true }, answers())
    run(scripts.root, TYPO)
    assert.same({ false, false, true }, answers())
  end)

  it("stays true after its failed edit has emptied the view", function()
    assert(run(old, GOOD) == 0 and run(old, TYPO) == 1)
    write_with_release 'assert(scores:put("ana", "3") and scores:put("bo", "4"))'
    assert.equal(1, run(old, TYPO))
    assert.is_true(answers()[1])
    local total = assert(support.open(directory .. "store"):kv "total")
    assert.same({ 0, true }, { total:count(), (total:ready()) })
  end)

  it("is false while its mirror loads", function()
    write_with_release 'require("mirrored").report(store, "scores", false)'
    run(old, GOOD)
    assert.same({ false, false, false }, answers())
    mirrored.report(support.open(directory .. "store"), "scores", true)
    assert.equal(0, run(scripts.root, GOOD))
    assert.same({ true, true, true }, answers())
  end)
end

for _, release in ipairs { "0.7.0", "0.8.0" } do
  describe("table:ready after a job of " .. release, function() cases(release) end)
end
