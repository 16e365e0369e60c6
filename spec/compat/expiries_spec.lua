-- A queue offers no expiry of a released store, with or without its header, and every real
-- deletion; see write_expiries.lua.
local disk = require "disk"
local jobs = require "job.fixture"
local support = require "support"

local WRITTEN = 1700000071000

local function describe_fixture(archive, has_marks)
  local directory, store

  local function open(name)
    return support.open(directory .. name, { clock = function() return WRITTEN end })
  end

  -- The keys of the tombstones that a queue offers.
  local function deletions(name, group)
    local queue, keys = assert(store:queue(name, { group = group or "g" })), {}
    assert(queue:work(function(task)
      if not task.records[1].value then keys[#keys + 1] = task.records[1].key end
    end, { timeout_ms = 0 }))
    assert(queue:close())
    return table.concat(keys, " ")
  end

  before_each(function()
    jobs.begin()
    directory = support.foreign()
    local extract = "tar --warning=no-timestamp -xzf spec/compat/data/%s -C '%s'"
    assert.equal(0, disk.run(extract:format(archive, directory)))
    store = open "store"
  end)
  after_each(jobs.cleanup)

  local EXPECTED = { plain = "d", late = "d", read = "d", grown = "", compacted = "" }
  for name, expected in pairs(EXPECTED) do
    it("offers only the real deletions of the topic " .. name, function()
      assert.equal(expected, deletions(name))
    end)
  end

  it("knows the expiries of values that the queue has taken and the log has lost", function()
    assert.equal("d", deletions "taken")
    local state = assert(store:table("taken.g.state", { shared = true, ordered = true }))
    assert.is_nil(state:range { prefix = "x" }())
  end)

  it("knows an expiry that an older machine sends after its value has left the log", function()
    local topic = assert(store:topic("relayed", {}))
    require("sediment.topic.unmarked_expiries").expect(topic, 0) -- as a mirror does
    assert(topic:append("a", "a", { ttl = "1s" }) and topic:append("b", "b", { ttl = "2s" }))
    assert.equal("", deletions "relayed")
    assert(topic:delete_records(2))
    for _, key in ipairs { "a", "b" } do
      assert(topic:append(key, nil, { timestamp = WRITTEN + 1000 }))
    end
    assert.equal("b", deletions "relayed")
  end)

  it("knows such an expiry if one take passes both it and its expired value", function()
    local topic = assert(store:topic("relayed", { key_expiry = true }))
    require("sediment.topic.unmarked_expiries").expect(topic, 0)
    local headers = { { "sediment.expires", ("%d"):format(WRITTEN - 1000) } }
    assert(topic:append("a", "a", { timestamp = WRITTEN - 2000, headers = headers }))
    assert(topic:append("a", nil, { timestamp = WRITTEN - 1000 }) and topic:append("b", nil))
    assert.equal("b", deletions "relayed")
  end)

  it("knows such an expiry if the queue has begun after its value", function()
    local topic = assert(store:topic("relayed", {}))
    require("sediment.topic.unmarked_expiries").expect(topic, 0)
    assert(topic:append("a", "a", { ttl = "1s" }))
    local positions = require "sediment.admin.groups.positions"
    positions.seek(store, "new", "latest", { topics = { "relayed" } })
    assert(topic:append("a", nil, { timestamp = WRITTEN + 1000 }) and topic:append("b", nil))
    assert.equal("b", deletions("relayed", "new"))
  end)

  it("knows such an expiry in a topic with LogAppendTime and without key.expiry", function()
    local topic = assert(store:topic("relayed", { message_timestamp_type = "LogAppendTime" }))
    require("sediment.topic.unmarked_expiries").expect(topic, 0)
    local headers = { { "sediment.expires", ("%d"):format(WRITTEN - 1000) } }
    assert(topic:append("a", "a", { headers = headers }))
    assert(topic:append("a", nil) and topic:append("b", nil))
    assert.equal("b", deletions "relayed")
  end)

  it("offers later deletions that look like expiries, also after a restart", function()
    local plain, compacted = assert(store:topic "plain"), assert(store:topic "compacted")
    assert(plain:append("e", "e", { ttl = "1s" }))
    assert(plain:append("e", nil, { timestamp = WRITTEN + 1000 }))
    assert(compacted:append("e", "e", { ttl = "1h" }) and compacted:append("e", nil))
    assert(compacted:roll() and compacted:compact { force = true })
    assert(store:close())
    store = open "store"
    assert.same({ "d e", "e" }, { deletions "plain", deletions "compacted" })
  end)

  it("keeps both kinds apart in a backup and an import", function()
    local compacted = assert(store:topic "compacted")
    assert(compacted:append("e", "e") and compacted:append("e", nil))
    assert(compacted:roll() and compacted:compact { force = true })
    assert(store:backup(directory .. "backup") and store:close())
    store = open "imported"
    for _, name in ipairs { "plain", "compacted" } do
      assert(store:topic(name, { retention_ms = -1, key_expiry = true }))
      assert(store:import(name, directory .. "backup/" .. name .. "-0"))
    end
    assert.same({ "d", "e" }, { deletions "plain", deletions "compacted" })
    store = open "backup"
    assert.same({ "d", "e" }, { deletions "plain", deletions "compacted" })
  end)

  it(has_marks and "has marked its expiries" or "has not marked its expiries", function()
    local marked = 0
    for _, _, value, _, headers in assert(store:topic "plain"):records() do
      if not value and headers and headers[1][1] == "sediment.expired" then marked = marked + 1 end
    end
    assert.equal(has_marks and 3 or 0, marked)
  end)
end

for archive in io.popen("cd spec/compat/data && ls expiries-*"):lines() do
  describe(archive, function() describe_fixture(archive, not archive:find "^expiries%-4") end)
end
