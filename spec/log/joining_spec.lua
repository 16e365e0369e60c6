-- A process that joins a running store lists a partition's segments only when it needs them.
local support = require "support"

describe("a process that has only appended", function()
  local path, store, topic

  before_each(function()
    path, store, topic = support.begin { retention_ms = -1 }
    for i = 1, 5 do assert(topic:append("k", i) and topic:roll()) end
  end)
  after_each(support.cleanup)

  local function run(text)
    return support.start(path, [[
      local store = assert(require("sediment").open(arg[1], { background = false }))
      local topic = assert(store:topic "t")
    ]] .. text .. " assert(store:close())"):read "*a"
  end

  local function append_and(text)
    return run("for i = 6, 7 do assert(topic:append('k', i) and topic:roll()) end " .. text)
  end

  it("flushes the segments that others have left unsynced", function()
    assert.equal("7\nstatus 0\n", append_and "print(topic:flush())")
    assert.equal(7, topic:stats().partitions[0].durable_offset)
  end)

  it("then reads all records", function()
    assert.equal("1234567status 0\n",
      append_and "for _, _, value in topic:records() do io.write(value) end")
  end)

  it("then counts and deletes all segments", function()
    assert.equal("8\t7\nstatus 0\n", append_and [[
      local count = #topic:segments()
      assert(topic:alter { retention_bytes = 0 })
      print(count, topic:retain().segments)
    ]])
  end)

  it("keeps the log start when it rolls an empty segment", function()
    assert.equal("status 0\n", run "assert(topic:roll() and topic:flush())")
    assert.equal(0, topic:earliest())
    assert.equal(5, #support.collect(topic:records()))
  end)

  local function writes_without_closed_segments()
    local first = path .. "/t-0/00000000000000000000.log"
    assert(topic:flush() and os.rename(first, first .. ".away"))
    assert(os.execute(("ln -s %s %s"):format(first, first))) -- Opening it fails.
    local output = run "print(topic:append('k', 'v'), topic:roll(), topic:flush()) os.exit(0)"
    assert(os.rename(first .. ".away", first))
    return output
  end

  it("does not open the closed segments", function()
    assert.equal("5\t6\t6\nstatus 0\n", writes_without_closed_segments())
  end)

  it("does not open them for a flush through the journal either", function()
    assert(store:transaction(function(tx) tx:append(topic, "k", "v") end))
    assert.equal("6\t7\t7\nstatus 0\n", writes_without_closed_segments())
  end)
end)
