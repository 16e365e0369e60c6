-- sediment load on a cluster.
local disk = require "disk"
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
end)
