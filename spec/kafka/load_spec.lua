-- sediment load on a cluster.
local disk = require "disk"
local producers = require "kafka.producers"
local real = require "kafka.real"
local scripts = require "scripts"
local support = require "support"

describe("sediment load on a cluster", function()
  after_each(function()
    real.close_all()
    support.cleanup()
  end)

  it("makes a table equal to each file, and writes only the differences", function()
    local directory, name, store = support.foreign(), real.fresh "load", real.open()
    local function load(first, last, ...)
      local lines = { "id,n" }
      for n = first, last do lines[#lines + 1] = ("k%d,%d"):format(n, n == 20 and last or n) end
      disk.write(directory .. "f.csv", table.concat(lines, "\n") .. "\n")
      local command = scripts.sediment_command(directory, "load", name, "f.csv", "--key=id",
        "--numbers=n", "--store", real.PATH, ...)
      return scripts.shell(("export XDG_STATE_HOME='%s'; (%s) 2>&1"):format(directory, command))
    end
    assert.matches("40 added, 0 changed, 0 unchanged, 0 deleted", load(1, 40, "--dry-run"))
    assert.matches("40 added, 0 changed, 0 unchanged, 0 deleted", load(1, 40))
    assert.matches("default limit is 10", load(12, 40))
    assert.matches("2 added, 1 changed, 36 unchanged, 3 deleted", load(4, 42, "--dry-run"))
    assert.matches("2 added, 1 changed, 36 unchanged, 3 deleted", load(4, 42))
    assert.matches("39 unchanged", load(4, 42))
    local rows = assert(store:table(name, { format = "json" }))
    assert.same({ 39, 42, 46 }, { rows:count(), rows:get("k20").n, store:topic(name):latest() })
  end)

  -- Returns stdout and stderr.
  local function run(directory, command, name, text, ...)
    disk.write(directory .. "f.csv", text)
    local line =
      scripts.sediment_command(directory, command, name, "f.csv", "--store", real.PATH, ...)
    return scripts.shell(("export XDG_STATE_HOME='%s'; (%s) 2>&1"):format(directory, line))
  end

  it("takes the types from the stored rows, and needs the key each time", function()
    local directory, name = support.foreign(), real.fresh "load"
    run(directory, "load", name, "id,n,zip\na,1,01\n", "--key=id")
    assert.matches("pass either %-%-key", run(directory, "load", name, "id,n,zip\na,1,01\n"))
    assert.matches("1 changed", run(directory, "load", name, "id,n,zip\na,2,11\n", "--key=id"))
    assert.equal('{"id":"a","n":2,"zip":"11"}', (assert(real.open():table(name)):get "a"))
  end)

  it("makes produce ask for types that the next run would not know", function()
    local directory, name = support.foreign(), real.fresh "load"
    local topic = assert(real.open():topic(name, {}))
    assert.matches("pass %-%-numbers n,", run(directory, "produce", name, "id,n\na,\nb,1\n"))
    assert.matches("pass %-%-numbers b,", run(directory, "produce", name, "a,b\nx,1\n", "-ka,b"))
    assert.equal(0, topic:latest())
    assert.matches("1 record appended", run(directory, "produce", name, "n\n1\n", "--numbers=n"))
  end)

  it("fails while an open transaction hides committed rows", function()
    local directory, name, file = support.foreign(), real.fresh "load", "id,n\na,1\nb,2\n"
    run(directory, "load", name, file, "--key=id")
    local topic = assert(real.open():topic(name))
    producers.leave_open(topic, name, real.fresh "id")
    assert(topic:append("b", '{"id":"b","n":9}'))
    local said = run(directory, "load", name, file, "--key=id")
    assert.matches("an open transaction hides .*nothing was changed", said)
  end)
end)
