-- `erase` finds a key that is stored in another format.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("erasing a key", function()
  local path, store

  before_each(function()
    path = support.path()
    store = support.open(path)
  end)
  after_each(support.cleanup)

  local function sediment(...) return scripts.sediment(path .. "/..", ...) end
  local function has_bytes(text) return disk.run(("grep -rqF %s '%s'"):format(text, path)) == 0 end

  -- Writes the key in each format, and leaves the last one declared.
  local function write(name, key, formats)
    local topic = assert(store:topic(name, {}))
    for _, format in ipairs(formats) do
      assert(topic:alter { key_format = format })
      topic = assert(store:topic(name))
      assert(topic:append(key, "SECRET-" .. format) and topic:flush())
    end
    return topic
  end

  it("names the topics that have it in their own format", function()
    local topics = {}
    for _, format in ipairs { "string", "int32", "int64" } do
      topics[format] = write(format, "42", { format })
    end
    write("other", "43", { "int64" })
    assert.same({ "int32", "string" }, assert(topics.int64:erase(42)).other_topics)
    assert.same({ "int32" }, assert(topics.string:erase "42").other_topics)
  end)

  it("removes the records from before the format was declared", function()
    local report = assert(write("t", "42", { "string", "int32", "int64" }):erase(42))
    assert.same({ 3, {} }, { report.records, report.absent })
    assert.is_false(has_bytes "SECRET")
  end)

  it("removes them with the command, also if the key has no newer record", function()
    assert(write("t", "42", { "string" }):alter { key_format = "int64" })
    local output = support.succeeded(sediment("erase", "t", "42", "--store", path))
    assert.matches("^1 value erased", output)
    assert.not_matches("has no records", output)
    assert.is_false(has_bytes "SECRET")
  end)

  it("fails if its text is another key of the topic, and keeps that", function()
    local topic = write("t", "12345678", { "string", "int64" })
    assert.matches("still has the text key", select(2, topic:erase(12345678)))
    assert.same({ true, false }, { has_bytes "SECRET-string", has_bytes "SECRET-int64" })
    assert(topic:erase("12345678", { key_format = "string" }))
    assert.is_false(has_bytes "SECRET")
    assert(topic:erase(12345678))
  end)

  it("keeps an earlier text key that has the bytes of its number", function()
    assert(write("t", "1234", { "string" }):alter { key_format = "int64" })
    assert.matches("still has the text key", select(2, store:topic("t"):erase(825373492)))
    assert.is_true(has_bytes "SECRET")
  end)
end)
