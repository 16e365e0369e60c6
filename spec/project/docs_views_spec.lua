-- Follows the steps of docs/limits.md that erase a key from views, and searches the store's files.
-- Also makes each mistake in the table of failed edits in docs/views.md.
local disk = require "disk"
local fixture = require "view.fixture"
local manual = require "manual"
local scripts = require "scripts"

local HOST = [[
  local store = assert(require("sediment").open "app")
  local job = assert(store:job "teams.lua")
  assert(job:wait() and job:close() and store:close())
]]

describe("the manual's steps to erase a key from views", function()
  local directory
  before_each(function() directory = scripts.directory() end)
  after_each(function() scripts.remove(directory) end)

  local function shell(commands)
    local start = "PATH=$PWD/bin:$PATH; export SEDIMENT_STORE=app; cd %s || exit; exec 2> errors\n"
    return scripts.shell(start:format(scripts.quote(directory)) .. commands)
  end
  local function holders(text)
    return shell(("grep -rla %s app | cut -d / -f 2 | sort -u"):format(text))
  end

  it("leave only its tombstone", function()
    disk.write(directory .. "/teams.lua", manual.blocks("docs/views.md", "lua")[1].code)
    disk.write(directory .. "/host.lua", HOST)
    shell [[sediment put players bo '{"team":"red","points":1}']]
    for _, n in ipairs { "5", '"hidden-points"' } do
      shell(([[sediment put players hidden-key '{"team":"hidden-team","points":%s}']]):format(n))
      assert.equal(0, select(2, scripts.run(directory, "host.lua")))
    end
    assert.matches("__sediment_jobs", holders "hidden-key")

    local steps = manual.read("docs/limits.md"):match "\n(    sediment erase players ana\n.-)\n\n"
    local printed = shell("set -e\n" .. steps:gsub(" ana\n", " hidden-key\n") .. "\necho ok")
    assert.matches("'teams'.*'teams.memo'.*ok\n$", printed)
    assert.equal("players-0\n", holders "hidden-key")
    assert.equal("", holders "hidden-team" .. holders "hidden-points")
    assert.equal('red\t{"count":1,"sum":1}\n', shell "sediment dump teams")
  end)
end)

describe("the table of failed edits in docs/views.md", function()
  before_each(fixture.begin)
  after_each(fixture.cleanup)

  local SCRIPT = [[return { group = "cards", format = "json", views = {
    cards = { from = "players", map = function(p) return p.name .. "!" end },
    teams = {
      from = "players", collect = function(p, view) view:emit(p.team, 1) end,
      reduce = function(values) return #values end,
    },
  } }]]
  local OLD, CURRENT = "Ana! Bo! Cy! Ed!; 2 2", "Ana! Bob! Di! Ed!; 2 2"

  -- `edited` has the cards and the teams' sizes after the edit. `changed` has them after Bo is
  -- renamed, Cy is deleted and Di is added. Only Ana has a nickname.
  local MISTAKES = {
    {
      row = "Does not compile, or has a wrong field", replace = "map =", by = "mop =",
      edited = OLD, changed = OLD,
    },
    {
      row = "Names an input that does not exist", replace = '"players"', by = '"playrs"',
      state = "retrying", edited = OLD, changed = OLD,
    },
    {
      row = "Raises an error for some rows", replace = "p.name", by = "p.nick",
      state = "failed", edited = "An! Bo! Cy! Ed!; 2 2", changed = "An! Ed!; 2 2",
    },
    {
      row = "Raises an error for every row", replace = "p.name", by = "p.nmae",
      state = "failed", edited = OLD, changed = "Ana! Ed!; 2 2",
    },
    {
      row = "Raises an error in `reduce`", replace = "#values", by = "#values.n",
      state = "failed", edited = OLD, changed = "Ana! Bob! Di! Ed!; 2",
    },
    {
      row = "Adds a view that fails for every row", replace = "teams =",
      by = 'added = { from = "players", map = function(p) return #p.nmae end }, teams =',
      state = "failed", edited = OLD, changed = CURRENT, unready = "added",
    },
    {
      row = "Emits nothing, as after the typo `p.tema`", replace = "p.team", by = "p.tema",
      state = "running", edited = "Ana! Bo! Cy! Ed!; ", changed = "Ana! Bob! Di! Ed!; ",
    },
    {
      row = "Computes wrong values without an error", replace = '"!"', by = '"?"',
      state = "running", edited = "Ana? Bo? Cy? Ed?; 2 2", changed = "Ana? Bob? Di? Ed?; 2 2",
      dry_run = 0,
    },
  }

  local section = manual.read("docs/views.md"):match "### When an edit fails\n(.-)\n## "
  local states = {}
  for row, state in section:gmatch "\n| ([^|]+) | [^|]+ | ([^|]+) |" do states[row] = state end

  local function values(view)
    local list = {}
    for _, value in view:range() do list[#list + 1] = ("%s"):format(value) end
    assert.is_true(view:ready())
    return table.concat(list, " ")
  end

  it("has no other row", function()
    assert.equal(#MISTAKES + 1, select(2, section:gsub("\n| ", "")))
  end)

  for _, mistake in ipairs(MISTAKES) do
    it(mistake.row, function()
      assert.equal(mistake.state, states[mistake.row]:match "^`(%l+)`")
      local store, file = fixture.store, fixture.directory .. "/cards.lua"
      local function open(name) return assert(store:kv(name, { format = "json" })) end
      local function seen() return values(open "cards") .. "; " .. values(open "teams") end
      local function run_original()
        disk.write(file, SCRIPT)
        local job = assert(store:job(file))
        assert(job:wait() and job:close())
      end

      local players = open "players"
      assert(players:put("ana", { name = "Ana", nick = "An", team = "blue" }))
      assert(players:put("bo", { name = "Bo", team = "red" }))
      assert(players:put("cy", { name = "Cy", team = "red" }))
      assert(players:put("ed", { name = "Ed", team = "blue" }))
      run_original()
      assert.equal(OLD, seen())

      disk.write(file, (SCRIPT:gsub(mistake.replace, mistake.by, 1)))
      local _, _, status = fixture.sediment("run", file, "--dry-run")
      assert.equal(mistake.dry_run or 1, status)
      local has_loaded, job = pcall(function() return assert(store:job(file)) end)
      assert.equal(mistake.state ~= nil, has_loaded)
      local function work()
        if not has_loaded then return end
        job:wait(mistake.state == "retrying" and 100 or nil)
        assert.equal(mistake.state, job:stats().state)
      end
      work()
      assert.equal(mistake.edited, seen())

      assert(players:put("bo", { name = "Bob", team = "red" }))
      assert(players:delete "cy")
      assert(players:put("di", { name = "Di", team = "red" }))
      work()
      assert.equal(mistake.changed, seen())
      if mistake.unready then assert.is_false(open(mistake.unready):ready()) end

      if has_loaded then job:close() end
      run_original()
      assert.equal(CURRENT, seen())
    end)
  end
end)
