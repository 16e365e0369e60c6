-- A restarted mirror whose target has a policy script that deletes keys.
local disk = require "disk"
local sediment = require "sediment"
local sites = require "mirror.sites"
local support = require "support"

local DAY = 86400000
local CONFIG = { cleanup_policy = "compact", partitions = 2 }
local SCRIPT = [[return { key = function(k)
  if k.key:find "^guest" then return "delete" end
  if not k.tombstone then return "keep" end
end }]]

local function put(site, text)
  support.now = support.now + 1
  for key, value in text:gmatch "(%w+)[=-](%w*)" do
    for p = 0, 1 do
      assert(site.topic:append(key .. p, value ~= "" and value or nil, { partition = p }))
    end
  end
end

local function state(site)
  local values, list = assert(site.store:table "t"), {}
  for key, value in values:pairs() do list[#list + 1] = key .. "=" .. value end
  values:close()
  table.sort(list)
  return table.concat(list, " ")
end

local function compact(site)
  assert(site.topic:roll "all" and site.topic:compact { force = true })
end

local function purge(site)
  for _ = 1, 3 do
    compact(site)
    support.now = support.now + 2 * DAY
  end
end

local function reopen(site, command)
  assert(site.store:close())
  assert.equal(0, disk.run((command:gsub("@", site.path))))
  site.store = support.open(site.path)
  site.topic = assert(site.store:topic "t")
end

local function snapshot(site) reopen(site, "cp -a '@' '@.old'") end
local function roll_back(site) reopen(site, "rm -r '@' && mv '@.old' '@'") end

local function describe_mirror(id, clean)
  local source, target

  -- Returns how many records the mirror has sent in all.
  local function mirror() return sites.mirror(source, target, id).records end

  before_each(function()
    support.now = sediment.now()
    source, target = sites.new(CONFIG), sites.new(CONFIG)
    assert(target.store:policy("p", SCRIPT) and target.topic:alter { policy_script = "p" })
    put(source, "ana=1 ana=2 guest=1")
    assert.equal(6, mirror())
  end)
  after_each(support.cleanup)

  it("sends nothing again after the script has deleted its last record", function()
    for _ = 1, 2 do
      clean(target)
      assert.same({ 6, "ana0=2 ana1=2" }, { mirror(), state(target) })
    end
  end)

  it("sends only new records after the source has compacted its last record", function()
    put(source, "tick=1")
    mirror()
    clean(target)
    put(source, "tick=2")
    compact(source)
    assert.same({ 10, "ana0=2 ana1=2 tick0=2 tick1=2" }, { mirror(), state(target) })
  end)

  it("sends a deleted key that is written again", function()
    clean(target)
    put(source, "guest=2")
    compact(source)
    assert.same({ 8, "ana0=2 ana1=2 guest0=2 guest1=2" }, { mirror(), state(target) })
  end)

  for title, word in pairs { ["a new key"] = "bob=1", ["a changed value"] = "ana=3" } do
    it("sends " .. title .. " of a source that was rolled back and compacted", function()
      clean(target)
      snapshot(source)
      put(source, "tick=1 tick=2")
      mirror()
      roll_back(source)
      put(source, word)
      put(source, "tick=3 tick=4")
      compact(source)
      mirror()
      assert.matches((word:gsub("=", "1=")), state(target))
    end)
  end

  local function undo_deletion(after_deletion)
    snapshot(source)
    put(source, "ana-")
    mirror()
    after_deletion(target)
    roll_back(source)
    put(source, "tick=1 tick=2")
    compact(source)
    mirror()
  end

  it("restores a key whose deletion a rollback of the source has undone", function()
    clean(target)
    undo_deletion(function() end)
    assert.matches("ana0=2 ana1=2", state(target))
  end)

  -- In a shared topic, a purged tombstone may have been another writer's.
  if not id then
    it("restores it after a cleanup, if the script has deleted nothing", function()
      local keep_all = 'return { key = function(k) return not k.tombstone and "keep" or nil end }'
      assert(target.store:policy("p", keep_all))
      undo_deletion(clean)
      assert.matches("ana0=2 ana1=2", state(target))
    end)
  end

  if not id then
    it("restores it after a cleanup, if it is newer than the script's last deletion", function()
      clean(target)
      put(source, "ana=2")
      undo_deletion(clean)
      assert.matches("ana0=2 ana1=2", state(target))
    end)
  end

  it("restores the keys that a script of the source had deleted before its rollback", function()
    clean(target)
    snapshot(source)
    local all = 'return { key = function(k) return k.key:find "ana" and "delete" or nil end }'
    assert(source.store:policy("all", all) and source.topic:alter { policy_script = "all" })
    compact(source)
    mirror()
    roll_back(source)
    put(source, "tick=1 tick=2")
    compact(source)
    mirror()
    assert.matches("ana0=2 ana1=2", state(target))
  end)

  it("sends nothing again after the purge of its last record in another partition", function()
    assert(source.topic:alter { partitions = 3 })
    for _, value in ipairs { "1", false } do
      assert(source.topic:append("gone", value or nil, { partition = 2 }))
    end
    local sent = mirror()
    purge(target)
    assert.same({ sent, "ana0=2 ana1=2" }, { mirror(), state(target) })
  end)

  it("sends nothing again after the script was removed", function()
    clean(target)
    assert(target.topic:alter { policy_script = "" })
    assert.same({ 6, "ana0=2 ana1=2" }, { mirror(), state(target) })
  end)

  it("sends nothing again after a segment function, and the purge of its last record", function()
    local old = "return { segment = function(s) return s.base_offset == 0 and 'delete' or nil end }"
    assert(target.store:policy("p", old) and target.topic:roll "all" and target.topic:retain())
    put(source, "bob=1 gone-")
    local sent = mirror()
    purge(target)
    assert.same({ sent, "bob0=1 bob1=1" }, { mirror(), state(target) })
  end)

  it("repairs a target that was rolled back", function()
    clean(target)
    snapshot(target)
    put(source, "bob=1")
    mirror()
    roll_back(target)
    mirror()
    assert.equal("ana0=2 ana1=2 bob0=1 bob1=1", state(target))
  end)

  it("repairs a partition that was rolled back and has grown again", function()
    clean(target)
    snapshot(target)
    put(source, "bob=1")
    mirror()
    reopen(target, "rm -r '@/t-1' && mv '@.old/t-1' '@'")
    for i = 1, 3 do assert(target.topic:append("guest" .. i .. "x", "1", { partition = 1 })) end
    compact(target)
    mirror()
    assert.matches("bob1=1", state(target))
  end)
end

for tombstones, clean in pairs { retained = compact, purged = purge } do
  describe("a mirror to a topic with a script, tombstones " .. tombstones, function()
    describe("without a source id", function() describe_mirror(nil, clean) end)
    describe("with a source id", function() describe_mirror("edge", clean) end)
  end)
end
