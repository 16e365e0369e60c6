-- The warning about a read that finds nothing, because it passes a number as text.
local support = require "support"

local function size(iterator)
  local count = 0
  for _ in iterator do count = count + 1 end
  return count
end

describe("a number that a reader passes as text", function()
  local path, store, lines

  local function open_store(is_readonly)
    local function log(line) lines[#lines + 1] = line end
    local scheduler = { wait = error, spawn = error, log = log }
    return support.open(path, { scheduler = scheduler, readonly = is_readonly })
  end

  local function assert_one_warning()
    assert.equal(1, #lines)
    assert.matches("warning: topic 't'.*tonumber", lines[1])
  end

  before_each(function()
    path, lines = support.path(), {}
    store = open_store()
    assert(store:topic("t", { cleanup_policy = "compact" }))
  end)
  after_each(support.cleanup)

  describe("in a tuple", function()
    local function fill(...)
      local tbl = assert(store:kv("t", { key_format = "tuple" }))
      for _, key in ipairs { ... } do assert(tbl:put(key, "v")) end
      return tbl
    end

    local function transact(read)
      local found
      assert(store:transaction(function(tx) found = read(tx) end))
      return found
    end

    local function ranges(options) return function(tbl) return (tbl:range(options)()) end end

    local READS = {
      get = function(tbl) return tbl:get { "7", "1" } end,
      ["get with JSON"] = function(tbl) return tbl:get '["7","1"]' end,
      ["get of three parts"] = function(tbl) return tbl:get { "-1.5", "2", "3" } end,
      entry = function(tbl) return tbl:entry { "7", "1" } end,
      record = function(tbl) return tbl:record { "7", "1" } end,
      ttl = function(tbl) return tbl:ttl { "7", "1" } end,
      ceiling = function(tbl) return tbl:ceiling { 8, "red", "5" } end,
      pairs = function(tbl) return tbl:pairs { prefix = { "7" } }() end,
      prefix = ranges { prefix = { "7" } },
      ["a later part"] = ranges { prefix = { 8, "red", "5" }, reverse = true, limit = 1 },
      bounds = ranges { from = { "7" }, to = { "8" } },
      ["one bound"] = ranges { from = { "7" } },
      ["bounds within a prefix"] = ranges { prefix = { 8 }, after = { 8, "red", "4" } },
      ["tx:get"] = function(tbl)
        return transact(function(tx) return tx:get(tbl, { "7", "1" }) end)
      end,
      ["tx:range"] = function(tbl)
        return transact(function(tx) return tx:range(tbl, { prefix = { "7" } })() end)
      end,
    }

    for name, read in pairs(READS) do
      it("warns once: " .. name, function()
        local tbl = fill({ 7, "1" }, { 8, "red", 5 }, { -1.5, "2", 3 })
        assert.is_nil((read(tbl)))
        assert.is_nil((read(tbl)))
        assert.is_nil(tbl:get { "8", "red", 5 })
        assert_one_warning()
      end)

      it("does not warn if the keys are text: " .. name, function()
        read(fill({ "6", "1" }, { "7", "2" }, { "-1.5", "2", "4" }))
        assert.same({}, lines)
      end)
    end

    for name, options in pairs { memory = {}, unordered = { shared = true } } do
      for _, method in ipairs { "get", "pairs" } do
        it(("warns in a read-only table: %s, %s"):format(name, method), function()
          fill { 7, "1" }
          options.key_format = "tuple"
          assert.is_nil(READS[method](assert(open_store(true):table("t", options))))
          assert_one_warning()
        end)
      end
    end

    it("does not warn unless the number would have found a key", function()
      local tbl = fill({ 7, "1" }, { 8, "1" }, { "8", "1" }, { "85", "1" })
      assert.equal(1, size(tbl:range { prefix = { "8" } }))
      for _, part in ipairs { 9, "9", "seven", "", "nan", "1e999" } do
        assert.equal(0, size(tbl:range { prefix = { part } }))
        assert.is_nil(tbl:get { part, "1" })
      end
      assert.equal(0, size(tbl:range { from = { "9" } }))
      assert.equal(0, size(tbl:range { prefix = { "7" }, limit = 0 }))
      assert.same({}, lines)
    end)

    it("does not raise if the loop outlives its table", function()
      local tbl = fill { 7, "1" }
      local iterator = tbl:range { prefix = { "7" } }
      assert.is_nil((iterator()))
      tbl:close()
      assert.is_nil((iterator()))
      local _, message = pcall(function() return (tbl:get { 7, "1" }) end)
      assert.matches("text_ids_spec.lua:%d+: use after close", message)
    end)
  end)

  describe("in a secondary index", function()
    local OPTIONS = { format = "json", index = { of = function(row) return row.of end } }

    local function fill(...)
      for i, text in ipairs { ... } do
        assert(store:topic "t":append("k" .. i, '{"of":' .. text .. "}"))
      end
      return assert(open_store(true):table("t", OPTIONS))
    end

    it("warns once in lookup", function()
      local tbl = fill("7", "[8,9]")
      assert.same({ 0, 0 }, { size(tbl:lookup("of", "8")), size(tbl:lookup("of", "7")) })
      assert_one_warning()
      assert.matches("index 'of'", lines[1])
    end)

    it("warns in count", function()
      assert.equal(0, fill "7":count("of", "7"))
      assert_one_warning()
    end)

    it("does not warn unless the number would have found a key", function()
      local tbl = fill('"7"', "8", '"8"', "9007199254740992")
      for _, id in ipairs { "6", 7, "seven", "nan", "9007199254740993" } do
        assert.equal(0, tbl:count("of", id))
      end
      assert.same({ 1, 1, {} }, { tbl:count("of", "7"), tbl:count("of", "8"), lines })
    end)
  end)

  for name, read in pairs {
    tuple = function(tables) return tables.by_parts:range { prefix = { "7" } }() end,
    index = function(tables) return tables.indexed:lookup("of", "7")() end,
  } do
    it("warns in an exactly-once job: " .. name, function()
      store:close()
      store = support.open(path)
      local stderr = io.stderr
      finally(function() io.stderr = stderr end) -- luacheck: ignore 122
      io.stderr = { write = function(_, line) lines[#lines + 1] = line end } -- luacheck: ignore 122
      assert(assert(store:kv("t", { key_format = "tuple" })):put({ 7 }, "7"))
      assert(store:topic("input", {}):append("k", "v"))
      local tables, found = {}, "not called"
      local job = assert(store:job {
        group = "g", topics = { "input" }, exactly_once = true,
        init = function(_, own)
          tables.by_parts = assert(own:kv("t", { key_format = "tuple" }))
          local index = { of = function(value) return tonumber(value) end }
          tables.indexed = assert(own:table("t", { index = index }))
        end,
        on_record = function() found = read(tables) end,
      })
      assert(job:wait())
      job:close()
      assert.is_nil(found)
      assert_one_warning()
    end)
  end
end)
