-- sediment run --standby on a local store.
local commands = require "commands"
local standbys = require "standbys"
local support = require "support"

local RECORDS = 'topics = { "t" }, on_record = function(r) print("got " .. r.value) end'
local KINDS = {
  ["no state"] = RECORDS,
  tables = "tables = { sums = {} }, " .. RECORDS,
  ["a checkpoint"] = "checkpoint = true, " .. RECORDS,
  views = 'views = { v = { from = "t", map = function(row) print("got " .. row) end } }',
}

describe("sediment run --standby", function()
  local directory, store, input
  before_each(function()
    directory, store = commands.begin()
    input = assert(store:kv "t")
    assert(input:put("a", "1"))
  end)
  after_each(function()
    standbys.kill_all()
    support.cleanup()
  end)

  local function write(fields)
    commands.write('io.stdout:setvbuf "line" return {' .. fields .. "}")
  end

  local function start(...) return standbys.start(directory, "--store=store", ...) end

  local function takes_over(stop_first)
    local second = start "--standby"
    assert.matches("standing by", second:await ".")
    stop_first()
    second:await "this copy runs the job"
    assert(input:put("b", "2"))
    second:await "got 2"
    assert.equal("status 143\n", second:stop())
  end

  for kind, fields in pairs(KINDS) do
    it("takes over from a killed copy, with " .. kind, function()
      write(fields)
      local first = start "--standby"
      first:await "got 1"
      takes_over(function() first:stop "KILL" end)
    end)
  end

  it("waits for a run without the option", function()
    write(KINDS.tables)
    local first = start()
    first:await "got 1"
    takes_over(function() first:stop() end)
  end)

  it("is needed beside a job or a consumer, or else the group is busy", function()
    write(KINDS.tables)
    local job = assert(store:job { group = "s", topics = { "t" }, tables = {}, on_record = type })
    assert(job:wait(60000))
    assert.matches("group 's' is busy: its job is running",
      (select(2, commands.run "--from=earliest")))
    assert(job:close())
    local consumer = assert(store:consumer { group = "s", topics = { "t" } })
    assert.matches("group 's' is busy: a job with state", (select(2, commands.run())))
    assert(consumer:close())
  end)

  it("waits for store:job, or until a signal", function()
    write(RECORDS)
    local job = assert(store:job { group = "s", topics = { "t" }, on_record = type })
    assert(job:wait(60000))
    local copy = start "--standby"
    assert.matches("standing by", copy:await ".")
    assert.equal("status 143\n", copy:stop())
    takes_over(function() assert(job:close()) end)
  end)

  it("exits if the script fails", function()
    write 'topics = { "t" }, tables = {}, on_record = function() error "broken" end'
    local _, message, status = commands.run("--follow", "--standby")
    assert.matches("broken", message)
    assert.equal(1, status)
  end)

  it("rejects the options of a single run", function()
    write(KINDS.tables)
    assert.matches("needs %-%-follow", (select(2, commands.run "--standby")))
    for _, option in ipairs { "--from=earliest", "--keep-state", "--no-commit" } do
      assert.equal(2, (select(3, commands.run("--follow", "--standby", option))))
    end
  end)
end)
