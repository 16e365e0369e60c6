-- store:view.
local fixture = require "view.fixture"
local jobs = require "job.fixture"
local sediment = require "sediment"

local raises = fixture.raises

local UNBUILT = "view teams has not been built"
local READS = { "get", "entry", "record", "ttl", "floor", "ceiling", "count", "pairs", "range" }
local WITHOUT_KEY = { count = true, pairs = true, range = true }

local VIEWS = {
  teams = { from = "players", sum = function(p, view) view:emit(p.team, p.points) end },
  visits = { from = "players", sum = function(p, view) view:emit(p.team, p.points, 1) end },
  ranking = { from = "players", index = function(p, view)
    view:emit(p.team, p.points, view.key)
  end },
}

local function values(iterator)
  local found = {}
  for _, value in iterator do table.insert(found, value) end
  return table.concat(found, " ")
end

local function list(iterator)
  local items = {}
  for key, value in iterator do items[#items + 1] = key .. "=" .. value end
  return table.concat(items, " ")
end

describe("store:view", function()
  local store

  before_each(function()
    store = fixture.begin()
    fixture.put("players", {
      ana = { team = "red", points = 5 }, bo = { team = "red", points = 12 },
      cy = { team = "blue", points = 7 },
    })
  end)
  after_each(fixture.cleanup)

  local function check_unbuilt(teams)
    for _, method in ipairs(READS) do
      raises(UNBUILT, teams[method], teams, not WITHOUT_KEY[method] and "red" or nil)
    end
    raises(UNBUILT, teams.get, teams, { "red" })
    assert.is_false(teams:ready())
  end

  local function check_built(teams)
    assert.is_true(teams:ready())
    assert.same({ count = 2, sum = 17 }, teams:get "red")
    assert.equal(2, teams:count())
  end

  for kind, open in pairs {
    ["a plain store"] = function() return store end,
    ["a read-only store"] = function()
      local readonly = assert(sediment.open(fixture.path, { readonly = true }))
      finally(function() readonly:close() end)
      return readonly
    end,
  } do
    it("raises on " .. kind .. " whenever the topic is missing or is no view", function()
      local teams = assert(open():view "teams")
      check_unbuilt(teams)
      assert.equal("unknown_topic", select(3, store:topic "teams"))
      assert(store:kv "teams")
      check_unbuilt(teams)
      fixture.build(VIEWS)
      check_built(teams)

      assert(store:delete_topic "teams")
      check_unbuilt(teams)
      fixture.put("teams", { red = "no view" })
      check_unbuilt(teams)
      assert(store:delete_topic "teams")
      fixture.build(VIEWS)
      check_built(teams)
    end)
  end

  it("leaves a topic that is no view unchanged", function()
    local topic = assert(store:topic("teams", { ["cleanup.policy"] = "compact" }))
    check_unbuilt(assert(store:view "teams"))
    assert(topic:alter { ["cleanup.policy"] = "delete", ["retention.ms"] = 1000 })
    check_unbuilt(assert(store:view "teams"))
  end)

  it("takes a list as a tuple", function()
    fixture.build(VIEWS)
    local visits, ranking = assert(store:view "visits"), assert(store:view "ranking")
    assert.equal(1, visits:get { "red", 12 }.sum)
    assert.is_nil(visits:get { "red", 13 })
    assert.error_matches(function() visits:get("red", 12) end, "as one list")
    assert.error_matches(function() visits:get { "red", "12" } end, "pass tonumber")
    assert.equal("ana bo", values(ranking:range { prefix = { "red" } }))
    assert.equal("ana bo", values(ranking:range { from = { "c" } }))
    assert.equal("cy", values(ranking:pairs { prefix = { "blue" } }))
    assert.equal("ana", select(2, ranking:floor { "red", 11 }))
  end)

  it("takes back each key that it returns", function()
    fixture.build(VIEWS)
    local ranking = assert(store:view "ranking")
    local key = ranking:range { prefix = { "red" } }()
    assert.equal(key, ranking:range { from = "red" }())
    assert.equal(key, ranking:record { "red", 5, "ana" }.key)
    assert.equal("ana", ranking:get(key))
    assert.equal("bo", values(ranking:range { after = key }))
    assert.equal("bo", values(ranking:range { prefix = { "red" }, after = key }))
  end)

  it("has the option key_format", function()
    fixture.build(VIEWS)
    local ranking = assert(store:view("ranking", { key_format = "tuple" }))
    assert.equal('["blue",7,"cy"]=cy', list(ranking:range { limit = 1 }))
    assert.equal("cy", ranking:get '["blue",7,"cy"]')
    assert.equal("cy", ranking:get { "blue", 7, "cy" })
    assert.equal(17, store:view("teams", { key_format = "hex" }):get "726564".sum)
  end)

  it("rejects bad arguments before the view exists", function()
    for pattern, arguments in pairs {
      ["#1 to 'view' %(name: string expected"] = { 7 },
      ["#2 to 'view' %(table of options expected"] = { "teams", "json" },
      ["key_format: .* expected"] = { "teams", { key_format = "tupel" } },
      ["always JSON"] = { "teams", { format = "string" } },
      ["follow: use store:kv"] = { "teams", { follow = true } },
      ["key_fromat"] = { "teams", { key_fromat = "tuple" } },
    } do
      assert.error_matches(function() store:view(arguments[1], arguments[2]) end, pattern)
    end
    assert.error_matches(function() store:view "no name" end, "topic name 'no name'")
  end)

  it("rejects writes, also in a transaction", function()
    fixture.build(VIEWS)
    local teams = assert(store:view "teams")
    for _, method in ipairs { "put", "add", "delete", "incr", "expire" } do
      local pattern = method .. ": the view teams cannot be written"
      assert.error_matches(function() teams[method](teams, "red") end, pattern)
      assert.error_matches(function()
        store:transaction(function(tx) tx[method](tx, teams, "red") end)
      end, pattern)
    end
    check_built(teams)
  end)

  it("can be closed at any time", function()
    local early = assert(store:view "teams")
    fixture.build(VIEWS)
    for _, teams in ipairs { early, (assert(store:view "teams")) } do
      assert(teams:close() and teams:close())
      assert.error_matches(function() teams:get "red" end, "use after close")
      assert.error_matches(function() teams:ready() end, "use after close")
    end
  end)

  it("is read in a transaction", function()
    local teams, ranking = assert(store:view "teams"), assert(store:view "ranking")
    local function read(tx)
      return tx:get(teams, "red").sum, tx:get(ranking, { "blue", 7, "cy" }),
        values(tx:range(ranking, { prefix = { "red" }, reverse = true, limit = 1 }))
    end
    local function check_rejected()
      local _, message, code = store:transaction(read)
      assert.equal("script", code)
      assert.matches(UNBUILT, message)
    end
    check_rejected()
    fixture.build(VIEWS)
    assert.same({ true, 17, "cy", "bo" }, { store:transaction(read) })
    assert(store:delete_topic "teams")
    fixture.put("teams", { red = { sum = 0 } })
    check_rejected()
  end)

  it("is watched", function()
    fixture.build(VIEWS)
    local teams, events = assert(store:view "teams"), assert(store:events())
    assert(events:watch(teams) and events:close())
    local watcher = teams:watch()
    fixture.put("players", { cy = { team = "blue", points = 8 } })
    fixture.build(VIEWS)
    local key, value = watcher:poll(0)
    assert.same({ "blue", 8 }, { key, value.sum })
  end)

  for _, exactly_once in ipairs { true, false } do
    it("lets a job wait for the view, with exactly_once = " .. tostring(exactly_once), function()
      local teams, ranking, out, job_store
      assert(assert(store:topic("t", {})):append("k", "red"))
      local script = jobs.script {
        group = "reader", exactly_once = exactly_once, dead_letter = "dead",
        init = function(_, given)
          job_store, out = given, assert(given:kv "out")
          teams, ranking = teams or assert(given:view "teams"), assert(given:view "ranking")
        end,
        on_record = function(record)
          local sum = teams:get(record.value).sum
          assert(job_store:transaction(function(tx)
            tx:put(out, "k", sum .. values(tx:range(ranking, { prefix = { "blue" } })))
          end))
        end,
      }
      assert.matches(UNBUILT, (jobs.first_failure(script)))
      fixture.build(VIEWS)
      if exactly_once then teams = nil end -- Its job has been closed.
      assert(jobs.drain(script))
      assert.same({ k = "17cy" }, jobs.contents "out")
      assert.same({}, jobs.contents "dead")
    end)
  end
end)
