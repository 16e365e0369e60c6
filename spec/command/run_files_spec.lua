-- sediment run with a script whose file fails outside `on_batch`.
local disk = require "disk"
local manual = require "manual"
local of = require "commands"
local support = require "support"

describe("sediment run with a file that fails", function()
  local directory, store

  before_each(function()
    directory, store = of.begin()
    of.fill(3)
  end)
  after_each(support.cleanup)

  -- Only its first run gets a full disk. It ends the command once it has exported all records.
  local SCRIPT = [[
    RUNS = (RUNS or 0) + 1
    local out = assert(io.open(RUNS == 1 and "/dev/full" or "out", %q))
    return { topics = { "t" }, dead_letter = "dead", on_record = function(r)
      %s
      if RUNS > 1 and r.offset == 2 then os.execute "kill -TERM $PPID" end
    end }]]

  for _, body in ipairs { "out:write(r.value)", "assert(out:write(r.value):flush())" } do
    it("resumes from its last commit with --follow after " .. body, function()
      of.write(SCRIPT:format("a", body))
      local _, complaint, status = of.run("--follow", "-q")
      assert.matches("No space left.*nothing is committed.*retrying", complaint)
      assert.same({ 143, 3, "123" }, { status, of.committed(), disk.read(directory .. "/out") })
      assert.equal(0, store:topic("dead"):latest())
    end)
  end

  it('stops with --follow if the file is open in the mode "w"', function()
    of.write(SCRIPT:format("w", "out:write(r.value)"))
    local _, complaint, status = of.run("--follow", "-q")
    assert.matches('might empty /dev/full, which is open in the mode "w"', complaint)
    assert.same({ 1, 0 }, { status, of.committed() or 0 })
  end)

  it("does not empty a file in a new run", function()
    of.write [[
      io.open("out", "w"):close()
      local out = io.open("out", "a")
      return { topics = { "t" }, commit_every = 1, on_record = function(r)
        if r.offset == 2 and RUNS then os.execute "kill -TERM $PPID" end
        if r.offset == 2 then RUNS = io.open("/dev/full", "a"):write "x" end
        out:write(r.offset < 2 and r.value or "")
      end }]]
    local _, complaint, status = of.run("--follow", "-q")
    assert.matches("would empty out", complaint)
    assert.same({ 1, "12" }, { status, disk.read(directory .. "/out") })
  end)

  it("commits no record that it has piped to a command that fails", function()
    of.write(SCRIPT:format("a", "io.popen('cat > /dev/null; exit 7', 'w'):write(r.value):close()"))
    local _, complaint, status = of.run "-q"
    assert.matches("has ended with exit 7", complaint)
    assert.same({ 1, 0 }, { status, of.committed() or 0 })
  end)

  it("ends a partial line in the example of docs/shipping.md", function()
    local blocks = manual.blocks("docs/shipping.md", "lua")
    of.write((blocks[#blocks].code:gsub('"events"', '"t"')))
    local path = directory .. "/events.log"
    for before, after in pairs { [""] = "", ["0\n"] = "0\n", ["0\npart"] = "0\npart\n" } do
      disk.write(path, before)
      support.succeeded(of.run("-q", "--from", "earliest"))
      assert.equal(after .. "1\n2\n3\n", disk.read(path))
    end
  end)
end)
