-- Handles that are declared before a host forks, and that a worker then cannot open.
local Dict = require "resty.sediment.dict"
local Scheduler = require "sediment.scheduler"
local disk = require "disk"
local fixture = require "job.fixture"
local new_open = require "sediment.api.open"
local support = require "support"

describe("a declared", function()
  local has_forked, lines, open

  before_each(function()
    has_forked, lines = false, {}
    open = new_open(Scheduler.new {
      mode = function() return "block" end, wait = error, spawn = error,
      before_fork = function() return not has_forked end,
      log = function(line) lines[#lines + 1] = line end,
    })
  end)
  after_each(fixture.cleanup)

  it("dict logs once that its topic is unfit, since callers take nil for a missing key", function()
    local path, store, topic = support.begin {
      cleanup_policy = "compact,delete", retention_ms = "7d",
    }
    local handle = assert(open(path, { background = false }))
    local dict = assert(Dict.new(handle, "t"))
    has_forked = true
    for _ = 1, 2 do assert.matches("retention can delete", (select(2, dict:get "k"))) end
    assert.equal(1, #lines)
    assert.matches("dict 't'.*retention can delete", lines[1])
    assert(topic:alter { cleanup_policy = "compact" } and dict:set("k", "v"))
    assert(handle:close() and store:close())
  end)

  it("topic keeps a job from committing an append_async that could not begin", function()
    local store, input = fixture.begin()
    assert(input:append(nil, "a"))
    local path = support.path()
    disk.write(path, "not a directory")
    local out = assert(assert(open(path, { background = false })):topic("out", {}))
    has_forked = true
    fixture.fails("script", "not a directory", {
      group = "g", topics = { "t" },
      on_record = function(record) out:append_async(nil, record.value) end,
    })
    local group = store:group "g"
    assert.equal(0, group and group.offsets.t and group.offsets.t[0].offset or 0)
  end)
end)
