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

  local function rows_with(count, text)
    local lines = { "id,s" }
    for n = 1, count do lines[n + 1] = ("k%d,%s"):format(n, text) end
    return table.concat(lines, "\n") .. "\n"
  end

  it("writes each row to the partition that has its key", function()
    local directory, name, store = support.foreign(), real.fresh "load", real.open()
    local topic = assert(store:topic(name, { cleanup_policy = "compact", partitions = 3 }))
    for n = 1, 31 do assert(topic:append("k" .. n, "{}", { partition = 2 })) end
    assert(topic:append("k1", "{}", { partition = 0, timestamp = os.time() * 1000 + 600000 }))
    local said = run(directory, "load", name, rows_with(30, "x"), "--key=id")
    assert.matches("0 added, 30 changed, 0 unchanged, 1 deleted", said)
    assert.same({ 2, 0 }, { topic:latest(0), (topic:latest(1)) })
    assert.matches("30 unchanged", run(directory, "load", name, rows_with(30, "x"), "--key=id"))
  end)

  it("sends its rows in batches", function()
    local directory, name = support.foreign(), real.fresh "load"
    run(directory, "load", name, rows_with(300, "x"), "--key=id")
    local bytes = scripts.shell(("cat '%s'/1/data/%s-0/*.log | wc -c"):format(real.DIR, name))
    assert.is_true(tonumber(bytes) < 300 * 61, bytes) -- That is the header of a batch.
    assert.equal(300, assert(real.open():table(name)):count())
  end)

  it("loads rows that only together exceed max.message.bytes", function()
    local directory, name, store = support.foreign(), real.fresh "load", real.open()
    assert(store:topic(name, { cleanup_policy = "compact", max_message_bytes = 1000 }))
    local file = rows_with(300, ("x"):rep(100))
    assert.matches("300 added", run(directory, "load", name, file, "--key=id"))
    assert.matches("300 unchanged", run(directory, "load", name, file, "--key=id"))
  end)

  it("reports a row that the broker rejects, and then deletes nothing", function()
    local directory, name, store = support.foreign(), real.fresh "load", real.open()
    run(directory, "load", name, rows_with(30, "x"), "--key=id")
    disk.write(directory .. "late.lua", [[
      local core = require "sediment.core"
      local write_rows = core.write_rows
      function core.write_rows(spool, map, most, put, send)
        return write_rows(spool, map, most, put, function(key, value, partition)
          send(key ~= "k7" and key or nil, value, partition) -- A compacted topic needs a key.
        end)
      end
      os.exit(require "sediment.command"(arg), true)]])
    disk.write(directory .. "f.csv", rows_with(29, "y"))
    local said, status =
      scripts.run(directory, "late.lua", "load", name, "f.csv", "--key=id", "--store", real.PATH)
    assert.equal(1, status)
    assert.not_matches("changed", said)
    assert.matches("run the load again to finish it", said)
    assert.equal(30, assert(store:table(name)):count())
  end)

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
