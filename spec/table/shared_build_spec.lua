local core = require "sediment.core"
local of = require "state"
local scripts = require "scripts"
local steps = require "sediment.table.shared.update_steps"
local support = require "support"

describe("building a shared table", function()
  local path, store, topic
  before_each(function() path, store, topic = of.begin() end)
  after_each(support.cleanup)

  local function fill(records, keys, partitions)
    for first = 0, records - 1, 1000 do
      local batch = {}
      for i = 1, 1000 do batch[i] = { key = "k" .. (first + i) % keys, value = "value" } end
      assert(topic:append_batch(batch, { partition = first / 1000 % (partitions or 1) }))
    end
  end

  -- Returns the hash seed, which identifies the file, and the file's size.
  local function inspect()
    local file = assert(io.open(path .. "/" .. of.snapshots(path)[1], "rb"))
    local seed, size = file:read(64):sub(57), file:seek "end"
    file:close()
    return seed, size
  end

  -- Returns the bytes of the files that were replaced, the largest size, and the final size.
  local function build()
    local map = assert(core.map_open(topic))
    local replaced, largest, seed, size = 0, 0, nil, 0
    local status, id, cut
    repeat
      status, id, cut = assert(map:step(true, id, cut))
      local old_seed, old_size = seed, size
      seed, size = inspect()
      if seed ~= old_seed then replaced = replaced + old_size end
      largest = math.max(largest, size)
    until status == steps.DONE
    map:close()
    return replaced, largest, size
  end

  local function count() return assert(store:table("t", { shared = true })):count() end

  for _, case in ipairs { { 40000, 1 }, { 60000, 1 }, { 90000, 1 }, { 160000, 4 } } do
    local keys, partitions = case[1], case[2]
    it(("copies few of %d distinct keys in %d partitions"):format(keys, partitions), function()
      topic:alter { partitions = partitions }
      fill(keys, keys, partitions)
      local replaced, _, size = build()
      assert.is_true(replaced < size / 3)
      assert.is_true(size < 55 * keys)
      assert.equal(keys, count())
    end)
  end

  for _, keys in ipairs { 1000, 4000, 26000 } do
    it(("sizes the file for %d keys that a long log repeats #slow"):format(keys), function()
      fill(200000, keys)
      local _, largest, size = build()
      assert.is_true(largest < 220 * keys + 350000)
      assert.is_true(size < 75 * keys + 350000)
      assert.equal(keys, count())
    end)
  end

  it("continues an ordered build that was abandoned after any step", function()
    local KEYS = 6000
    fill(KEYS, KEYS)
    local steps_taken, status = 0, nil
    repeat
      steps_taken = steps_taken + 1
      local map, id, cut = assert(core.map_open(topic)), nil, nil
      map:require_order()
      for _ = 1, steps_taken do
        status, id, cut = assert(map:step(true, id, cut))
        assert.is_true(not map:count() or map:is_ordered()) -- No reader sees it without its tree.
      end
      map:close()
      local state, seen, last = assert(store:table("t", { shared = true, ordered = true })), 0, ""
      for key in state:range() do
        assert(key > last)
        seen, last = seen + 1, key
      end
      assert.same({ KEYS, true }, { seen, state.map:is_ordered() })
      assert.is_nil(state:stats().note_code)
      state:close()
      assert(os.remove(path .. "/" .. of.snapshots(path)[1]))
    until status == steps.DONE
  end)

  it("orders keys whose common prefix shrinks during the build", function()
    local keys = {}
    for _, prefix in ipairs { ("p"):rep(40), "ppp\0\0\0\0\0\0\0\0\0", "p\255", "" } do
      for i = 1, 2500 do keys[#keys + 1] = prefix .. i * 7919 % 2503 .. ("\0"):rep(i % 3) end
      keys[#keys + 1] = prefix
    end
    for _, key in ipairs(keys) do assert(topic:append(key, "v")) end
    table.sort(keys, core.key_less)
    local state, walked = assert(store:table("t", { shared = true, ordered = true })), {}
    for key in state:range() do walked[#walked + 1] = key end
    assert.same(keys, walked)
    for _, key in ipairs(keys) do assert(state:ceiling(key) == key) end
  end)

  it("bounds the file of an ordered table with small values #slow", function()
    local state, largest = assert(store:table("t", { shared = true, ordered = true })), 0
    for i = 1, 30000 do
      assert(state:put(("k%04d"):format(i % 3000), "12345678"))
      if i % 50 == 0 then largest = math.max(largest, (select(2, inspect()))) end
    end
    assert.is_true(largest < 1.5 * 3000 * (13 + 80) + 350000)
  end)

  -- Calls `write` with 1 to `rounds`. Returns how many files it has seen, and the largest size.
  local function watch(rounds, write)
    local files, largest, last = 0, 0, nil
    for i = 1, rounds do
      write(i)
      if i % 20 == 0 then
        local seed, size = inspect()
        files, largest, last = files + (seed ~= last and 1 or 0), math.max(largest, size), seed
      end
    end
    return files, largest
  end

  for _, kind in ipairs { "unordered", "ordered" } do
    local options, value = { shared = true, ordered = kind == "ordered" }, ("v"):rep(150)

    it("seldom replaces the file of a small " .. kind .. " table with short-lived keys", function()
      local state = assert(store:table("t", options))
      local function churn(i) assert(state:put("k" .. i, "v") and state:delete("k" .. i)) end
      assert.is_true(select(2, watch(200, churn)) < 50000)
      local files, largest = watch(20000, churn)
      assert.is_true(files <= 15, files .. " files")
      assert.is_true(largest < 350000, largest .. " bytes")
    end)

    it("keeps a larger " .. kind .. " file only while transactions keep it hot #slow", function()
      local state = assert(store:table("t", options))
      local function churn(i)
        assert(store:transaction(function(tx) tx:put(state, "k" .. i, value) end))
        assert(store:transaction(function(tx) tx:delete(state, "k" .. i) end))
      end
      watch(28000, churn)
      local files, largest = watch(30000, churn)
      assert.is_true(files <= 4, files .. " files")
      assert.is_true(largest < 350000 + 5500000, largest .. " bytes")

      state:close()
      state = assert(support.open(path):table("t", options))
      local function overwrite() assert(state:put("k", value:rep(10))) end
      watch(4000, overwrite)
      assert.is_true(select(2, watch(1000, overwrite)) < 350000)
    end)
  end

  -- A key that is never written again keeps each rewrite from skipping the start of the heap.
  for _, first in ipairs { 0, 1 } do
    it(("bounds the file of a busy table with %d idle keys #slow"):format(first), function()
      local state, largest, seeds = assert(store:table("t", { shared = true })), 0, {}
      local files, padding = 0, ("v"):rep(200)
      assert(state:put("k0", "0" .. padding))
      for i = 1, 100000 do
        assert(state:put("k" .. first + i % (1000 - first), i .. padding))
        if i % 500 == 0 then
          local seed, size = inspect()
          if i > 60000 and not seeds[seed] then files = files + 1 end
          largest, seeds[seed] = math.max(largest, size), true
        end
      end
      assert.is_true(files >= 1 and files <= 3)
      assert.is_true(largest < 1.5 * 1000 * 247 + 350000 + 5500000)
      assert.equal(1000, state:count())
      assert.equal((first == 1 and 0 or 100000) .. padding, state:get "k0")
      for i = 99500, 100000 do
        assert.equal(i .. padding, state:get("k" .. first + i % (1000 - first)))
      end
      assert.is_nil(state:stats().note)
    end)
  end

  it("reserves disk space a little at a time", function()
    fill(200000, 200000)
    local map, used = assert(core.map_open(topic)), 0
    local status, id, cut
    repeat
      status, id, cut = assert(map:step(true, id, cut))
      local before = used
      used = tonumber(scripts.shell("LC_ALL=C du -kc " .. scripts.quote(path) .. "/*.shared*")
        :match "(%d+)%s+total")
      assert.is_true(used - before < 1500)
    until status == steps.DONE
    map:close()
  end)

  it("applies records of all sizes in order", function()
    for i = 1, 3000 do
      local key = ("k"):rep(i % 200)
      local value = i % 7 > 0 and ("%d,"):format(i):rep(i % 13 == 0 and i % 1500 or i % 40) or nil
      assert(topic:append(key, value))
    end
    local shared = assert(store:table("t", { shared = true }))
    assert.is_true(of.contents(shared) == of.contents(assert(store:table "t")))
  end)
end)
