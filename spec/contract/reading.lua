-- The selection options of `sediment cat`, and the read-ahead of consumer:records.
local contract = require "contract.store"
local scripts = require "scripts"

local T = 1700000000000

local function filled(count)
  local topic, store, name = contract.topic { partitions = 2, retention_ms = -1 }
  for p = 0, 1 do
    local batch = {}
    for i = 0, count - 1 do
      batch[i + 1] = { key = "k" .. i % 3, value = i ~= 1 and "v\n" or nil, timestamp = T + i }
    end
    batch[2].headers = { { "a", "1" }, { "b" } }
    assert(topic:append_batch(batch, { partition = p }))
  end
  return name, store
end

local function cat(...) return scripts.sediment(".", "cat", "--store", contract.location(), ...) end

it("cat selects records by end, count, key and partition", function()
  local name = filled(10)
  local function selected(...)
    local output, message, status = cat(name, "--format", "%p@%o\\n", ...)
    assert.equal(0, status, message)
    local words = {}
    for word in output:gmatch "%S+" do words[#words + 1] = word end
    table.sort(words)
    return table.concat(words, " ")
  end
  assert.equal("1@2 1@3", selected("-p1", "--from=2", "--to=4", "--follow"))
  assert.equal("1@0 1@1", selected("-p1", ("--to=@%.0f"):format(T + 2)))
  assert.equal("0@9 1@9", selected "--last=1")
  assert.equal("1@9", selected("-p1", "--last=1", "--to=1000"))
  assert.equal("0@3 0@6", selected("-p0", "--key=k0", "--last=2", "--to=9"))
  assert.equal("0@2 0@5", selected("-p0", "--key=k2", "--last=50", "--max=2"))
  assert.equal("", selected "--last=0")
end)

it("cat prints by a kcat template, and rejects an unknown token", function()
  local name = filled(2)
  assert.equal(name .. " k0 2 v\n 2 \0\0\0\2 1700000000000 %%s\t" ..
    name .. " k1 2  -1 \255\255\255\255 1700000000001 a=1,b=NULL%%s\t",
    (cat(name, "-p0", "--format", "%t %k %K %s %S %R %T %h%%\\x25s\\t")))
  local _, message, status = cat(name, "--format", "%z")
  assert.equal(2, status)
  assert.matches("unknown token '%z'", message, 1, true)
end)

it("consumer:records keeps positions exact when other calls interrupt it", function()
  local name, store = filled(4000)
  local consumer, expected = assert(store:consumer { topics = { name } }), { [0] = 0, 0 }
  local function check(record)
    assert(record.offset == expected[record.partition])
    expected[record.partition] = record.offset + 1
  end
  local actions = {
    function(p) assert.equal(expected[p], consumer:position(name, p)) end,
    function() for _, record in ipairs(assert(consumer:poll { max = 7 })) do check(record) end end,
    function(p) assert(consumer:pause(name, p) and consumer:resume(name, p)) end,
    function(p)
      expected[p] = math.max(0, expected[p] - 20)
      assert(consumer:seek(name, p, expected[p]))
    end,
  }
  local count = 0
  for record in consumer:records() do
    check(record)
    count = count + 1
    if count % 700 == 0 then actions[count / 700 % 4 + 1](record.partition) end
  end
  assert.same({ [0] = 4000, 4000 }, expected)
  assert(consumer:seek(name, 0, 0))
  local next_record = consumer:records()
  for _ = 1, 300 do next_record() end
  consumer:close()
  assert.error_matches(next_record, "use after close")
end)
