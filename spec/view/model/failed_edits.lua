-- The events in which an edit fails, and the inputs change before it is corrected.
local World = require "view.model.world"
local oracle = require "view.model.oracle"
local scripts = require "view.model.scripts"
local sorted_keys = require("lifecycle.script").sorted_keys

local events = {}

local function begin(world)
  world:write(30)
  world:put_good_order(World.ANCHOR, World.ANCHOR)
  world:settle()
  return world.choice
end

-- Deletes or updates some rows, and adds their keys to `changed`. The anchor keeps the edit failed.
local function change(world, changed, may_update)
  for _, name in ipairs(World.INPUTS) do
    world:with_table(name, function(tbl)
      for _, key in ipairs(sorted_keys(world.rows[name])) do
        local text = may_update and world:one_in(2) and world:new_text(name) or nil
        if key ~= World.ANCHOR and text ~= world.rows[name][key].text and world:one_in(5) then
          world:set(tbl, name, key, text)
          changed[name .. "/" .. key] = true
        end
      end
    end)
  end
end

local function run_failed(world, expected)
  if world:one_in(2) then world:run { fuse = world:int(1, 25), may_stop = true } end
  assert(world:run { may_stop = true }, "the edit has not failed: " .. world.choice)
  local views = assert(world.store:group(world.group)).views
  assert(not (views.complete or views.consistent_since), "a failed edit is not reported")
  assert(views.ready, "a failed edit has cleared `ready`")
  world:check_values(expected)
end

local function assert_kept(world, name)
  world:with_table(name .. ".memo", function(memo)
    assert(memo:get("failed/edit/row/" .. World.ANCHOR), "a kept row is not listed")
  end)
end

-- Either goes back to the old script, or makes a third one with the same functions.
local function correct(world, old)
  world.choice = world:one_in(2) and old or old .. "+"
  assert(not world:run { may_stop = true }, world.log)
  world:check(world.reported_failing)
end

--- A row on which the new function fails keeps its results exactly until it changes, or a row that
--- it has read does. The views of that view follow.
function events.partial_typo(world)
  local at, changed = world:pick { 1, 2, 4, 4 }, {}
  if world:one_in(2) then world:edit(scripts.JOINS, at) end
  local old = begin(world)
  world:edit(old:sub(at, at):lower(), at)
  for round = 1, 2 do
    if round > 1 or world:one_in(2) then change(world, changed, true) end
    run_failed(world, oracle(world.rows, old, { view = scripts.CHOSEN[at], changed = changed }))
    assert_kept(world, scripts.CHOSEN[at])
  end
  correct(world, old)
end

--- Not even `--from earliest` accepts a function that fails on every row.
function events.total_typo(world)
  local old = begin(world)
  world:edit(scripts.TYPO)
  local expected = oracle(world.rows, old)
  run_failed(world, expected)
  world:run { mode = "earliest", may_stop = true }
  assert(world.log:find "would empty", world.log)
  world:check_values(expected)
  correct(world, old)
end

-- Only the edited view has the results of the new script.
local function run_renamed(world, old, name)
  local expected = oracle(world.rows, old)
  expected[name] = oracle(world.rows, world.choice)[name]
  run_failed(world, expected)
end

--- The view e fails on the new rows of d, and keeps its results. Deleted orders and customers must
--- pass through those, and reach f.
function events.renamed_source(world)
  world:edit(scripts.PLAIN_JOIN, 4)
  local old = begin(world)
  world:edit(scripts.RENAMED_JOIN, 4)
  for round = 1, 2 do
    if round > 1 or world:one_in(2) then change(world, {}) end
    run_renamed(world, old, "d")
    assert_kept(world, "e")
  end
  correct(world, old)
end

--- The view f fails on the row o1 that it joins from a, until a deletion removes that row.
function events.renamed_join(world)
  world:edit(scripts.PLAIN_JOIN, 1)
  world:put_good_order("o1", "c1")
  world:settle()
  local old, row = world.choice, world:pick { { "orders", "o1" }, { "customers", "c1" } }
  world:edit(scripts.RENAMED_JOIN, 1)
  if next(world:contents "f") then run_renamed(world, old, "a") end
  world:with_table(row[1], function(tbl) world:set(tbl, row[1], row[2]) end)
  assert(not world:run { may_stop = true }, world.log)
  world:check(world.reported_failing)
  correct(world, old)
end

return events
