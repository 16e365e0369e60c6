-- `import` and `copy` give their target the partitioner that wrote the source's keys, or warn.
local partitioner = require "sediment.topic.partitioner"
local scripts = require "scripts"
local support = require "support"

describe("the partitioner of a source", function()
  local directory

  before_each(function()
    support.now = os.time() * 1000
    directory = support.foreign()
  end)
  after_each(support.cleanup)

  -- Each writer is a partitioner, the partition count that it sees, and its number of keys.
  local function source(count, ...)
    local store = support.open(directory .. "from")
    local topic = assert(store:topic("t", { partitions = count }))
    for w, writer in ipairs { ... } do
      for i = 1, writer[3] do
        local key = ("key %d %d"):format(w, i)
        local p = writer[1] == "custom" and i % count
          or partitioner.partition(writer[1], key, writer[2])
        assert(topic:append(key, "v", { partition = p }))
      end
    end
    assert(store:close())
  end

  local function command(...)
    return (select(2, support.succeeded(scripts.sediment(directory, ...))))
  end

  local function import(p) return command("import", "t", "from/t-" .. p, "--store", "to", "-q") end
  local function target() return support.open(directory .. "to") end
  local function found() return target():topic("t"):config().partitioner end

  for _, name in ipairs(partitioner.names) do
    local function notice(by)
      local message = "sediment %s: set partitioner=%s, which wrote the keys\n"
      return name == "murmur2" and "" or message:format(by, name)
    end

    it(name .. " is recognized by copy, also after the source has grown", function()
      source(5, { name, 3, 200 }, { name, 5, 10 })
      assert.equal(notice "copy", command("copy", "from", "t", "to", "-q"))
      assert.equal(name, found())
    end)

    it(name .. " is recognized in a single directory", function()
      source(12, { name, 12, 300 })
      assert.same({ notice "import", "" }, { import(0), import(11) })
      assert.equal(name, found())
      assert.equal(notice "copy", command("copy", "from/t-7", "t", "other", "-q"))
    end)
  end

  it("is recognized by store:import from the few keys of all partitions", function()
    source(4, { "crc32", 4, 12 })
    for p = 0, 3 do assert(target():import("t", directory .. "from/t-" .. p, { partition = p })) end
    assert.equal("crc32", found())
  end)

  it("is taken from the config of a local source", function()
    assert(support.open(directory .. "from"):topic("t", { partitioner = "fnv1a" }):append("k", "v"))
    assert(target():topic("t", {}))
    command("copy", "from", "t", "to")
    assert.equal("fnv1a", found())
  end)

  it("is not guessed for a topic with one partition", function()
    source(1, { "crc32", 1, 300 })
    assert.same({ "", "murmur2" }, { import(0), found() })
  end)

  it("does not replace the target's own", function()
    source(2, { "crc32", 2, 100 })
    assert(target():topic("t", { partitioner = "fnv1a" }))
    assert.matches("warning: .* partitioner crc32, not by fnv1a", import(1))
    assert.equal("fnv1a", found())
  end)

  it("causes a warning if there are several", function()
    source(8, { "crc32", 8, 300 }, { "fnv1a", 8, 300 })
    assert.matches("warning: .* partitioners crc32 and fnv1a", import(3))
    assert.matches("warning: .* crc32 and fnv1a", command("copy", "from", "t", "other", "-q"))
    assert.equal("murmur2", found())
  end)

  it("causes a warning if it is unknown", function()
    source(3, { "custom", 3, 100 })
    assert.matches("warning: the partitioner of the keys is not recognized", import(2))
    assert.equal("murmur2", found())
  end)

  it("is remembered if an import adds partitions to a topic that has placed keys", function()
    source(3)
    local topic = assert(target():topic("t", {}))
    for i = 1, 10 do assert(topic:append("k" .. i, "v")) end
    import(2)
    for i = 1, 10 do assert(topic:append("k" .. i, nil)) end
    assert.equal(20, topic:latest(0))
  end)
end)
