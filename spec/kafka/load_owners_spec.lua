-- The owners of a table that involve a real broker. spec/kafka/mirroring runs this.
local commands = require "commands"
local errors = require "sediment.base.errors"
local owners = require "sediment.command.load.owners"
local real = require "kafka.real"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

local PATIENCE_MS = 120000
local COMPACT = { cleanup_policy = "compact", partitions = 1 }

local TABLES = [[
return { group = "IN-job", topics = { "IN" }, tables = { ["OUT"] = {} },
  on_record = function(record, db) db["OUT"]:put(record.key, "1") end }]]

local CHECKPOINT = [[
local store
return { group = "IN-job", topics = { "IN" }, exactly_once = true,
  init = function(_, its_store) store = its_store end,
  on_record = function(record) assert(store:topic "OUT":append(record.key, "1")) end }]]

describe("the owners of a table, with a cluster,", function()
  local directory, here, cluster, topic, name

  before_each(function()
    support.now = sediment.now()
    directory, here = commands.begin()
    topic, cluster, name = real.topic_of(COMPACT)
    assert(topic:append("a", "1"))
  end)

  after_each(function()
    real.close_all()
    support.cleanup()
  end)

  local function verdict(store, table_name, given)
    return select(2, errors.catch(owners.check, store, table_name, given or {})) or "admitted"
  end

  for kind, script in pairs { tables = TABLES, ["a checkpoint"] = CHECKPOINT } do
    it("include a job with " .. kind, function()
      local output = select(3, real.topic_of(COMPACT))
      commands.write((script:gsub("%u%u+", { IN = name, OUT = output })))
      support.succeeded(
        scripts.sediment(directory, "run", "s.lua", "--store", real.PATH, "--state-dir", "state"))
      local readonly = assert(sediment.open(real.PATH, { readonly = true }))
      assert.matches(name .. "-job", verdict(readonly, output, { force = true }), 1, true)
      assert.equal("admitted", verdict(readonly, name))
      assert(readonly:close())
      assert(cluster:delete_group(name .. "-job"))
      assert.equal("admitted", verdict(cluster, output))
    end)
  end

  it("include a mirror to it", function()
    assert(here:kv "prices":put("b", "2"))
    local mirror = assert(sediment.mirror {
      source = here, topic = "prices", target = cluster, target_topic = name, source_id = "edge",
    })
    assert(mirror:wait(PATIENCE_MS))
    mirror:close()
    assert.matches("topic 'prices' with the source id 'edge'", verdict(cluster, name))
    assert.equal("admitted", verdict(cluster, name, { force = true }))
    assert.equal("admitted", verdict(cluster, name .. "-missing"))
    assert.equal("admitted", verdict(here, "prices"))
  end)

  it("include a mirror from it", function()
    local mirror = assert(sediment.mirror { source = cluster, topic = name, target = here })
    assert(mirror:wait(PATIENCE_MS))
    assert.matches("which is running", verdict(here, name, { force = true }))
    mirror:close()
    assert.matches("the mirror 'sediment-mirror' from kafka://", verdict(here, name), 1, true)
    assert.equal("admitted", verdict(here, name, { force = true }))
    assert.equal("admitted", verdict(cluster, name))
    assert(here:delete_group "sediment-mirror.status")
    assert.matches("pass %-%-force", verdict(here, name))
  end)
end)
