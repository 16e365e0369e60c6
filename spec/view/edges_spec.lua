-- view:first and view:last, on an index of the script and on an input with tuples.
local Output = require "sediment.job.output"
local Input = require "sediment.job.view.input"
local fixture = require "view.fixture"
local outside_view = require "outside_view"

local transact, read, on_call = Output.transact, Input.read, nil

local function ends_of(name)
  return { from = "groups", with = { name }, map = function(_, view)
    if on_call then outside_view(on_call) end
    return { view:first(name, view.key) or -1, view:last(name, view.key) or -1 }
  end }
end

local VIEWS = {
  sorted = { from = "rows", index = function(n, view) view:emit(view:parts()[1], n, n) end },
  lists = { from = "rows", collect = function(n, view) view:emit(view:parts()[1], n) end },
  of_view = ends_of "sorted", of_input = ends_of "rows",
}

describe("the ends of an index", function()
  local store, input, job
  before_each(function()
    store = fixture.begin()
    fixture.put("groups", { a = 1, ab = 1 })
    input = assert(store:kv("rows", { key_format = "tuple", format = "json" }))
    job = assert(store:job(fixture.script(VIEWS, 1)))
    assert(job:wait())
  end)
  after_each(function()
    Output.transact, Input.read, on_call = transact, read, nil
    assert(job:close())
    fixture.cleanup()
  end)

  it("are those of the snapshot, although the input changes during each call", function()
    local seed, checks = 5, 0
    function on_call()
      seed = seed * 48271 % 2147483647
      local key = { seed % 7 < 4 and "a" or "ab", seed % 5 }
      if seed % 3 > 0 then return end
      assert(input:get(key) and input:delete(key) or input:put(key, key[2]))
    end
    function Output.transact(...)
      transact(...)
      assert(store:group "g".views.consistent_since)
      local lists, expected = fixture.rows "lists", { a = { -1, -1 }, ab = { -1, -1 } }
      for group, list in pairs(lists) do expected[group] = { list[1], list[#list] } end
      assert.same({ expected, expected }, { fixture.rows "of_view", fixture.rows "of_input" })
      checks = checks + 1
    end
    for _ = 1, 150 do
      for _ = 1, 5 do on_call() end
      assert(job:wait())
    end
    assert(checks > 100)
  end)

  it("take a few reads for each deleted minimum", function()
    for n = 1, 2000 do assert(input:put({ "a", n }, n)) end
    assert(job:wait())
    local reads = 0
    function Input.read(...)
      reads = reads + 1
      return read(...)
    end
    for n = 1, 100 do assert(input:delete { "a", n }) end
    assert(job:wait())
    assert.same({ 101, 2000 }, fixture.rows("of_view").a)
    assert(reads < 2000, reads)
  end)
end)
