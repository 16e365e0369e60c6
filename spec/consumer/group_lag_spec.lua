-- The lag of consumer groups in store:metrics() and in `sediment groups`.
local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("group lag", function()
  local directory, store
  before_each(function()
    directory, store = commands.begin()
    for _, name in ipairs { "t", "u" } do
      local topic = store:topic(name, { partitions = 3 })
      for i = 1, 30 do topic:append("k", "v", { partition = i % 3 }) end
    end
  end)
  after_each(function() support.cleanup() end)

  local function groups(...)
    return (scripts.sediment(directory, "groups", "--store", "store", ...))
  end

  local function expect(members, lag, partitions)
    local sum, series = 0, 0
    for n in store:metrics():gmatch "\nsediment_consumer_group_lag%b{} (%d+)" do
      sum, series = sum + tonumber(n), series + 1
    end
    assert.same({ lag, partitions }, { sum, series })
    assert.matches(("\ng +%d +%d\n"):format(members, lag), groups())
    assert.equal(partitions, select(2, groups("g"):gsub("\n[tu] ", "")))
  end

  it("counts partitions and subscribed topics without a commit", function()
    local consumer = store:consumer { group = "g", topics = { "t", "u" } }
    expect(1, 60, 6)
    assert.not_matches("sediment_consumer_group_offset{", store:metrics())
    assert(consumer:commit { t = { [0] = 10 } })
    expect(1, consumer:lag().total, 6)
    assert(store:delete_topic "u")
    expect(1, 20, 3)
    consumer:close()
    assert(store:topic("t"):delete_records(4, 1))
    expect(0, 16, 3)
  end)

  it("ignores the subscription of a crashed member", function()
    commands.write [[return { topics = { "t" },
      on_record = function() os.execute "kill -9 $PPID" end }]]
    commands.run()
    assert.equal(1, #disk.list(directory .. "/store", "sediment.group"))
    assert.equal("", groups())
    assert.not_matches("consumer_group", store:metrics())
  end)

  it("has distinct UTF-8 labels for distinct names", function()
    for name, label in pairs {
      ["café"] = "café", ["caf\233"] = "caf\u{FFFD}E9", ["caf\232"] = "caf\u{FFFD}E8",
      ["caf\u{FFFD}E9"] = "caf\u{FFFD}\u{FFFD}E9", ["\192\128"] = "\u{FFFD}C0\u{FFFD}80",
      ["\237\160\128"] = "\u{FFFD}ED\u{FFFD}A0\u{FFFD}80", ['"\n\\'] = '\\"\\n\\\\',
    } do
      local consumer = store:consumer { group = name, topics = { "t" } }
      assert.matches('_lag{group="' .. label .. '",', store:metrics(), 1, true)
      consumer:close()
    end
  end)
end)
