-- What `sediment run` adds to mismatches.lua: its options, and scripts that have no group.
local contract = require "contract.store"
local disk = require "disk"
local lfs = require "lfs"
local scripts = require "scripts"
local support = require "support"

local COUNTER = [[
return {
  topics = { %q }, tables = { [%q] = {} }, %s
  on_record = function(_, db) total = assert(db[%q]:incr("k", 1, { init = 0 })) end,
  on_done = function() print(total) end,
}]]
local directory, input, names

before_each(function()
  directory = support.foreign()
  names = { job = contract.fresh "job", counts = contract.fresh "counts" }
  local _
  input, _, names.input = contract.topic { retention_ms = -1 }
  for _ = 1, 3 do assert(input:append("k", "v")) end
end)

local function path_in(subdirectory) return ("%s/%s.lua"):format(subdirectory, names.job) end

local function write(subdirectory, text)
  lfs.mkdir(directory .. subdirectory)
  disk.write(directory .. path_in(subdirectory), text)
end

local function write_counter(subdirectory, fields)
  write(subdirectory, COUNTER:format(names.input, names.counts, fields or "", names.counts))
end

local function sediment_run(subdirectory, ...)
  return scripts.sediment(directory, "run", "-q", "--store", contract.location(),
    "--state-dir", "state", path_in(subdirectory), ...)
end

local function run(...)
  local output, complaint, status = sediment_run(...)
  assert.equal(0, status, complaint)
  return output
end

local function stopped(...)
  local output, complaint, status = sediment_run(...)
  assert.same({ "", 1 }, { output, status }, complaint)
  return complaint
end

it("exits with 1 until --keep-state or --force", function()
  write_counter "a"
  assert.equal("3\n", run "a")
  assert(input:append("k", "v") and input:delete_records(4) and input:append("k", "v"))
  assert.matches("--keep-state", stopped "a", 1, true)
  assert.equal("4\n", run("a", "--keep-state"))
  assert.matches("--force", stopped("a", "--from", "earliest"), 1, true)
  assert.equal("1\n", run("a", "--from", "earliest", "--force"))
end)

it("names the file's old group when the script gets another", function()
  write_counter "a"
  assert.equal("3\n", run "a")
  write_counter("a", ("group = %q,"):format(contract.fresh "group"))
  assert.matches(("group = %q"):format(names.job), stopped "a", 1, true)
  write_counter("a", ("group = %q,"):format(names.job))
  assert(input:append("k", "v"))
  assert.equal("4\n", run "a")
end)

describe("a second file of the same name", function()
  local function write_printer(subdirectory, letter, fields)
    write(subdirectory, ("return { topics = { %q }, %s on_record = function() io.write %q end }")
      :format(names.input, fields or "", letter))
  end

  before_each(function()
    write_printer("a", "a")
    assert.equal("aaa", run "a")
    assert(input:append("k", "v"))
  end)

  it("stops until it has a group, and leaves the first one's position", function()
    write_printer("b", "b")
    local complaint = stopped "b"
    assert.matches(path_in "a", complaint, 1, true)
    assert.matches("group", complaint, 1, true)
    assert.equal(complaint, stopped("b", "--from", "earliest"))
    write_printer("b", "b", ("group = %q,"):format(contract.fresh "group"))
    assert.equal("bbbb", run "b")
    assert.equal("a", run "a")
  end)

  it("resumes the job with that name as its group", function()
    write_printer("b", "b")
    assert.equal("b", run("b", "--group", names.job))
  end)

  it("is the same job if it has the same text, or if the first is gone", function()
    write_printer("b", "a")
    assert.equal("a", run "b")
    assert(os.remove(directory .. path_in "b") and input:append("k", "v"))
    write_printer("c", "c")
    assert.equal("c", run "c")
  end)

  it("is not assumed for a file that was edited", function()
    write_printer("a", "b")
    assert.equal("b", run "a")
  end)
end)
