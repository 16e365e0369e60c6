-- A call that would find nothing, because it passes a number as text, is a usage error.
local commands = require "commands"
local scripts = require "scripts"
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

  local function assert_raises(f, ...)
    local ok, message = pcall(f, ...)
    assert.is_false(ok)
    assert.matches("has the .*tonumber", message)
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
      it("raises: " .. name, function()
        local tbl = fill({ 7, "1" }, { 8, "red", 5 }, { -1.5, "2", 3 })
        assert_raises(read, tbl)
        assert_raises(read, tbl)
        assert.same({}, lines)
      end)

      it("does not raise if the keys are text: " .. name, function()
        assert.is_true((pcall(read, fill({ "6", "1" }, { "7", "2" }, { "-1.5", "2", "4" }))))
      end)
    end

    for name, options in pairs { memory = {}, unordered = { shared = true } } do
      for _, method in ipairs { "get", "pairs" } do
        it(("raises in a read-only table: %s, %s"):format(name, method), function()
          fill { 7, "1" }
          options.key_format = "tuple"
          assert_raises(READS[method], assert(open_store(true):table("t", options)))
        end)
      end
    end

    it("does not raise unless the number would have found a key", function()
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

    for name, delete in pairs {
      ["on a table"] = function(tbl, key) return tbl:delete(key) end,
      ["in a transaction"] = function(tbl, key)
        return store:transaction(function(tx) tx:delete(tbl, key) end)
      end,
    } do
      it("deletes nothing " .. name, function()
        local tbl = fill({ 8 }, { "8" })
        assert(store:topic "t":append(require("sediment.format.tuple").bytes { 7 }, "v"))
        assert_raises(delete, tbl, { "7" })
        assert.equal(3, store:topic "t":latest())
        assert(delete(tbl, { "8" }) and delete(tbl, { "9" }))
        assert.same({ 2, "v" }, { tbl:count(), (tbl:get { 8 }) })
      end)
    end

    it("raises for a key that a transaction has just written", function()
      local tbl = fill()
      for _, call in ipairs {
        function(tx) tx:get(tbl, { "8", 1 }) end,
        function(tx) tx:delete(tbl, { "8", 1 }) end,
        function(tx) tx:range(tbl, { prefix = { "8" } })() end,
      } do
        assert_raises(store.transaction, store, function(tx)
          tx:put(tbl, { 8, 1 }, "v")
          call(tx)
        end)
      end
    end)

    it("raises for a bound that would select all numbers, unless some key has text", function()
      local tbl = fill({ "usd", 1 }, { "usd", 9 }, { "yen", "x" })
      assert_raises(tbl.floor, tbl, { "usd", "3" })
      assert_raises(tbl.range, tbl, { prefix = { "usd" }, to = { "usd", "3" } })
      assert_raises(tbl.range, tbl, { reverse = true, after = { "usd", "3" } })
      assert(tbl:put({ "usd", "2" }, "v"))
      assert.equal('["usd","2"]', (tbl:floor { "usd", "3" }))
    end)

    it("rejects the empty list that tonumber makes of other text", function()
      local tbl = fill { 7, 1 }
      for _, name in ipairs { "prefix", "from", "to", "after" } do
        local message = support.raised(tbl.range, tbl, { [name] = { tonumber "undefined" } })
        assert.matches(name .. ": the list is empty", message)
      end
    end)

    it("does not raise once the key has expired or was deleted", function()
      local tbl = fill { 8, 1 }
      assert(tbl:put({ 7, 1 }, "v", { ttl = "1s" }) and tbl:delete { 8, 1 })
      support.now = support.now + 1000
      for _, id in ipairs { "7", "8" } do
        assert.is_nil(tbl:get { id, 1 })
        assert.equal(0, size(tbl:range { prefix = { id } }))
      end
    end)

    it("does not raise after the last page of keys of both types", function()
      local tbl = fill({ 90 }, { "85" })
      assert.equal(0, size(tbl:range { after = { "85" } }))
      assert(tbl:delete { 90 } and tbl:delete { "85" } and tbl:put({ "8944000000000000011" }, "v"))
      assert.equal(0, size(tbl:range { after = { "85" } }))
    end)

    it("does not raise if the loop outlives its table", function()
      local tbl = fill { 7, "1" }
      local iterator = tbl:range { prefix = { "8" } }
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

    it("raises in lookup and count", function()
      local tbl = fill("7", "[8,9]")
      assert_raises(tbl.lookup, tbl, "of", "8")
      assert_raises(tbl.count, tbl, "of", "7")
    end)

    it("does not raise unless the number would have found a key", function()
      local tbl = fill('"7"', "8", '"8"', "9007199254740992")
      for _, id in ipairs { "6", 7, "seven", "nan", "9007199254740993" } do
        assert.equal(0, tbl:count("of", id))
      end
      assert.same({ 1, 1, {} }, { tbl:count("of", "7"), tbl:count("of", "8"), lines })
    end)
  end)

  describe("in an exactly-once job", function()
    local function run(on_record)
      store:close()
      store = support.open(path)
      assert(assert(store:kv("t", { key_format = "tuple" })):put({ 7 }, "7"))
      assert(store:topic("input", {}):append("k", "v"))
      local tables, results = {}, nil
      local job = assert(store:job {
        group = "g", topics = { "input" }, exactly_once = true,
        init = function(_, own)
          tables.by_parts = assert(own:kv("t", { key_format = "tuple" }))
          local index = { of = function(value) return tonumber(value) or value:sub(2) end }
          tables.indexed = assert(own:table("t", { index = index }))
        end,
        on_record = function() results = { pcall(on_record, tables) } end,
      })
      assert(job:wait())
      job:close()
      return results[1], results[2]
    end

    for name, call in pairs {
      range = function(tables) return tables.by_parts:range { prefix = { "7" } }() end,
      delete = function(tables) return tables.by_parts:delete { "7" } end,
      ["a get of its own write"] = function(tables)
        return assert(tables.by_parts:put({ 8 }, "8")) and tables.by_parts:get { "8" }
      end,
      lookup = function(tables) return tables.indexed:lookup("of", "7")() end,
      count = function(tables) return tables.indexed:count("of", "7") end,
    } do
      it("raises in " .. name, function()
        local ok, message = run(call)
        assert.is_false(ok)
        assert.matches("tonumber", message)
      end)
    end

    it("finds text that the job has not committed yet", function()
      assert.same({ true, 2 }, { run(function(tables)
        assert(tables.indexed:put("k", "'7"))
        return tables.indexed:count("of", "7") + size(tables.indexed:lookup("of", "7"))
      end) })
    end)
  end)

  it("fails an erase", function()
    assert(assert(store:kv("t", { key_format = "tuple" })):put({ "eu", 7 }, "v"))
    local _, message, code = store:topic "t":erase({ { "eu", "7" } }, { key_format = "tuple" })
    assert.equal("not_found", code)
    assert.matches('["eu",7] exists', message, 1, true)
  end)

  it("fails the commands delete and dump", function()
    local directory, own = commands.begin()
    local tbl = assert(own:kv("t", { key_format = "tuple" }))
    assert(tbl:put({ 7 }, "v"))
    for command, word in pairs { delete = '["7"]', dump = '--prefix=["7"]' } do
      local _, errors, status =
        scripts.sediment(directory, command, "t", word, "--key-format=tuple", "--store=store")
      assert.equal(2, status)
      assert.matches("[7] exists; write its numbers without quotes", errors, 1, true)
    end
    assert.equal("v", tbl:get { 7 })
  end)
end)
