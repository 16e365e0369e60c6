-- JSON that only earlier releases could write is still read; see write_lenient.lua.
local Scheduler = require "sediment.scheduler"
local disk = require "disk"
local sediment = require "sediment"
local support = require "support"

local JSON, NOW = { format = "json" }, 1700000000000

local function expected_rows()
  local deep = { 1 }
  for _ = 2, 1000 do deep = { deep } end
  return {
    binary = { ["Zo\195"] = "\255\0" }, ["bare binary"] = "\255", holes = { 1, sediment.null, 3 },
    slash = { "a/b" }, float = { 2 ^ 60 }, ["bare float"] = 2 ^ 60, deep = deep,
    id = { "18446744073709551615" },
  }
end

local function rows_of(tbl)
  local rows = {}
  for key, row in tbl:pairs() do rows[key] = row end
  return rows
end

local function cases(archive)
  local directory, store

  before_each(function()
    directory, support.now = support.foreign(), NOW
    local extract = "tar --warning=no-timestamp -xzSf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    store = support.open(directory .. "store")
  end)
  after_each(support.cleanup)

  local function run(script)
    local job = assert(store:job(directory .. script))
    assert(job:wait(60000))
    assert(job:close())
  end

  it("is read by every kind of table", function()
    assert.same(expected_rows(), rows_of(assert(store:kv("rows", JSON))))
    for _, shared in ipairs { false, true } do
      local rows = assert(store:table("rows", { format = "json", shared = shared }))
      assert.same(expected_rows(), rows_of(rows))
    end
  end)

  it("is read from the snapshot, and saved in the next one", function()
    for _ = 1, 2 do
      local rows = assert(store:table("rows", { format = "json", snapshot = true }))
      assert.equal("snapshot", rows:stats().origin)
      assert.same(expected_rows(), rows_of(rows))
      assert(rows:snapshot())
    end
  end)

  it("is read by a consumer and by a view", function()
    local consumed, mapped = {}, {}
    local consumer = assert(store:consumer { topics = { "rows" }, format = "json" })
    for _, record in ipairs(assert(consumer:poll())) do consumed[record.key] = record.value end
    assert.same(expected_rows(), consumed)
    local function map(row, view) mapped[view.key] = row end
    local views = { seen = { from = "rows", map = map } }
    local stub_log = stub(Scheduler.blocking.host, "log")
    finally(function() stub_log:revert() end)
    local job = assert(store:job { group = "v", format = "json", views = views })
    assert(job:wait(60000) and job:close())
    assert.same(expected_rows(), mapped)
  end)

  it("can be given a deadline, and be replaced", function()
    local rows = assert(store:table("rows", JSON))
    for key in pairs(expected_rows()) do assert(rows:expire(key, "1h")) end
    assert.same(expected_rows(), rows_of(rows))
    assert(rows:put("binary", { "text" }))
    assert.same({ "text" }, rows:get "binary")
  end)

  it("reaches on_close from an open window", function()
    support.now = NOW + 5000
    assert(store:topic("visits"):append("bo", "Bo", { timestamp = support.now }))
    run "names.lua"
    assert.equal("Zo\195", store:topic("closed"):record(0).value)
  end)

  it("keeps a checkpoint's arrays that had the mark of OpenResty's lua-cjson", function()
    for _, key in ipairs { "restored", "saved again" } do
      assert(store:topic("lists"):append(key, "1"))
      run "first.lua"
      assert.equal("[[],{}]", store:kv("copies"):get(key))
    end
  end)
end

for _, archive in ipairs(disk.fixtures "lenient") do
  describe("the JSON in " .. archive, function() cases(archive) end)
end
