-- The statuses, failures and totals that views store; see write_view_statuses.lua.
local disk = require "disk"
local releases = require "releases"
local scripts = require "scripts"
local support = require "support"

local TOTAL = '{"count":2,"sum":17.5}'
local ERRORS = {
  all = "fails on row 'bad'",
  barren = "its rebuild has got no result",
  new = "has not been built",
  removed = "no longer in its script",
  stopped = "an input of its job does not exist",
  unsaved = "could not save the cause",
}

local directory

local function run(name) return releases.sediment(scripts.root, directory, "run -q " .. name) end

-- Returns the value or the error.
local function get(store, name, key)
  local view = assert(store:kv(name))
  return tostring((select(2, pcall(view.get, view, key))))
end

local function cases(archive)
  before_each(function()
    directory = support.foreign()
    local extract = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
  end)
  after_each(support.cleanup)

  it("give their results or their errors before any job has run", function()
    local store = support.open(directory .. "store", { readonly = true })
    for name, message in pairs(ERRORS) do
      assert.matches(message, get(store, name, "x"))
      assert.is_false(store:kv(name):ready())
    end
    for _, name in ipairs { "plain", "skips", "suspect" } do
      assert.equal(TOTAL, get(store, name, "x"))
    end
    assert.equal("12.5", get(store, "rows", "b"))
    assert.matches("fails on row 'bad'", get(store, "rows", "bad"))
  end)

  it("continue their totals without a rebuild", function()
    local store = support.open(directory .. "store")
    assert(store:kv "sales":put("b", '{"shop":"x","price":0.25}'))
    assert.same({ "", 0 }, { run "plain.lua" })
    assert.same({ "", 0 }, { run "named.lua" })
    assert.equal('{"count":2,"sum":5.25}', get(store, "plain", "x"))
    local named = '{"net":{"count":2,"sum":-5.25},"tiny":{"count":2,"sum":0.000000000002}}'
    assert.equal(named, get(store, "named", "x"))
  end)

  it("end their failures once the row is corrected", function()
    local store = support.open(directory .. "store")
    assert(store:kv "mixed":put("bad", '{"shop":"x","price":1}'))
    for _, name in ipairs { "rows", "all", "skips" } do
      assert.same({ "", 0 }, { run(name .. ".lua") })
    end
    assert.equal("1", get(store, "rows", "bad"))
    assert.equal('{"count":3,"sum":18.5}', get(store, "all", "x"))
    assert.equal('{"count":3,"sum":18.5}', get(store, "skips", "x"))
  end)

  it("confirm their suspects, stay barren, and finish their first build", function()
    local store = support.open(directory .. "store")
    assert.equal("visit", (store:kv "suspect.memo":get "Srow/a"))
    assert.equal("", (store:kv "suspect.memo":get "Krow/a"))
    for name, status in pairs { suspect = 1, barren = 1, new = 0 } do
      assert.equal(status, select(2, run(name .. ".lua")))
    end
    assert.matches("fails on row 'a'", get(store, "suspect", "x"))
    assert.matches(ERRORS.barren, get(store, "barren", "x"))
    assert.equal(TOTAL, get(store, "new", "x"))
  end)
end

for _, archive in ipairs(disk.fixtures "statuses") do
  describe("the views in " .. archive, function() cases(archive) end)
end
