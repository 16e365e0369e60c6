-- sediment run --follow on a local store: its retries and its maintenance.
local commands = require "commands"
local core = require "sediment.core"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local lines_until = commands.lines_until

local SHORTAGE = [[
  local function end_shortage()
    if package.loaded.restore then package.loaded.restore() end
  end
  end_shortage()
  local commits = 0
  return { topics = { "t" }, %s
    on_record = function(r, db)
      if db.sums then assert(db.sums:incr("n", 1, { init = 0 })) end
      if r.value == "2" and not package.loaded.restore then
        package.loaded.restore = dofile("%s/spec/support/exhaust.lua").disk()
      end
    end,
    on_commit = function()
      commits = commits + 1
      if commits == 2 then end_shortage() end
    end,
  }]]

describe("sediment run --follow", function()
  local directory, store
  before_each(function() directory, store = commands.begin() end)
  after_each(support.cleanup)

  local function follow(...)
    return scripts.start_sediment(directory, "run", "s.lua", "--store=store", "--follow", "-q", ...)
  end

  local function stop(pipe, pid)
    disk.run("kill " .. pid)
    local rest = lines_until(pipe)
    pipe:close()
    return rest
  end

  for name, fields in pairs { tables = "tables = { sums = {} },", ["no state"] = "" } do
    it("continues after a full disk, with " .. name, function()
      commands.fill(3, { retention_ms = -1 })
      commands.write(SHORTAGE:format(fields, require("lfs").currentdir()))
      local pipe, pid = follow()
      local resumed = "sediment run: resumed"
      assert.matches("; retrying " .. resumed, lines_until(pipe, resumed))
      assert.equal("status 143", stop(pipe, pid))
      assert.equal(3, commands.committed())
      if fields ~= "" then assert.equal("3", store:kv("sums"):get "n") end
    end)
  end

  it("fails at once while another run has the job", function()
    commands.fill(1, { retention_ms = -1 })
    commands.write [[io.stdout:setvbuf "line"
      return { topics = { "t" }, tables = {}, on_record = function(r) print(r.value) end }]]
    local pipe, pid = follow()
    assert.equal("1", lines_until(pipe, "1"))
    local _, message, status = commands.run("--follow", "-q")
    stop(pipe, pid)
    assert.same({ 1 }, { status }, message)
    assert.is_nil(message:find "retrying")
  end)

  it("exits if its output fails", function()
    commands.fill(1, { retention_ms = -1 })
    commands.write [[local full = io.open("/dev/full", "w")
      return { topics = { "t" }, on_record = function(r) full:write(r.value) end }]]
    assert.equal(1, (select(3, commands.run("--follow", "-q"))))
    assert.is_nil(commands.committed())
  end)

  for _, fields in ipairs { "on_record = error", "on_record = type, on_commit = error" } do
    it("deletes no old record that it has not committed: " .. fields, function()
      local topic = commands.fill(3, { retention_ms = "1h" })
      assert(topic:roll() and store:maintain() and store:close())
      commands.write(('return { topics = { "t" }, %s }'):format(fields))
      assert.equal(1, (select(3, commands.run("--follow", "-q"))))
      assert.equal(0, support.open(directory .. "/store"):topic("t"):earliest())
    end)
  end

  it("maintains the store once a job with windows has handled its backlog", function()
    commands.fill(3, { retention_ms = -1 })
    commands.write [[return { topics = { "t" }, on_record = function() end,
      windows = { w = { size_ms = "1m", grace_ms = 0, on_close = function() end } } }]]
    local pipe, pid = follow()
    local deadline = os.time() + 60
    while not core.store_status(store).maintained and os.time() < deadline do core.sleep_ms(10) end
    local status = core.store_status(store)
    stop(pipe, pid)
    assert.is_true(status.maintained)
  end)

  for flag, is_maintained in pairs { ["--from=earliest"] = true, ["--no-commit"] = false } do
    it("maintains the store only if it commits: " .. flag, function()
      commands.fill(1, { retention_ms = -1 })
      commands.write(commands.FOLLOWER)
      local pipe, pid = follow(flag)
      assert.equal("begun 1", lines_until(pipe, "1"))
      local reader = support.open(directory .. "/store", { readonly = true })
      while is_maintained and not core.store_status(reader).maintained do core.sleep_ms(10) end
      local status = core.store_status(reader)
      stop(pipe, pid)
      assert.equal(is_maintained, status.maintained)
    end)
  end
end)
