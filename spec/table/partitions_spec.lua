-- A key is one key, whichever partitions hold its records.
local partitioner = require "sediment.topic.partitioner"
local state_spec = require "state"
local support = require "support"

local contents = state_spec.contents

-- The rule of docs/api/table.md, applied to what the log holds.
local function state_of_log(topic)
  local winners, words = {}, {}
  for p = 0, topic:partitions() - 1 do
    local last, floor = {}, topic:stats().partitions[p].purge_floor
    for offset, key, value, timestamp in topic:records { partition = p } do
      local record = { value = value, rank = 2 * timestamp + (value and 1 or 0) }
      last[key] = (value or offset > (floor or -1)) and record or nil
    end
    for key, record in pairs(last) do
      if not winners[key] or record.rank >= winners[key].rank then winners[key] = record end
    end
  end
  for key, record in pairs(winners) do
    words[#words + 1] = record.value and key .. "=" .. record.value
  end
  table.sort(words)
  return table.concat(words, " "), #words
end

local function purge(topic)
  assert(topic:roll "all")
  support.purge(topic)
end

local function random_history(seed)
  local function draw(n)
    seed = seed * 16807 % 2147483647
    return seed % n
  end
  local path, store, topic = support.begin {
    cleanup_policy = "compact,delete", delete_retention_ms = 0, retention_ms = -1,
    partitions = draw(3) + 1,
  }
  local reader, mirror = support.open(path, { readonly = true }), {}
  local KINDS = {
    { store, {} }, { store, { shared = true } }, { store, { snapshot = true } },
    { store, { on_change = function(key, value) mirror[key] = value end } },
    { reader, { shared = true } },
  }
  local tables, deleted, strays = {}, {}, draw(3)
  local function reopen(i)
    if tables[i] then tables[i]:close() end
    if i == 4 then mirror = {} end
    tables[i] = assert(KINDS[i][1]:table("t", KINDS[i][2]))
  end
  for i = #KINDS, 1, -1 do reopen(i) end

  for step = 1, 150 do
    local key, value, choice = "k" .. draw(6), draw(3) > 0 and "v" .. step or nil, draw(20)
    local p, state = draw(topic:partitions()), tables[draw(4) + 1]
    support.now = support.now + draw(4) - 1
    if choice < 7 then
      local options = strays > 0 and step > 50 * (strays - 1) and { partition = p } or {}
      options.timestamp = support.now + draw(20) - 10
      assert(topic:append(key, value, options))
      deleted[key] = nil
    elseif choice < 11 then
      local options = draw(4) == 0 and assert(state:update())
        and { if_offset = select(2, state:entry(key)) or false } or nil
      assert(value and state:put(key, value, options) or state:delete(key, options))
      assert.equal(value, state:get(key))
      deleted[key] = not value
    elseif choice == 11 then
      purge(topic)
    elseif choice == 12 then
      assert(topic:delete_records(math.max(topic:earliest(p), topic:latest(p) - draw(4)), p))
    elseif choice == 13 and topic:partitions() < 5 and draw(3) == 0 then
      assert(topic:alter { partitions = topic:partitions() + 1 })
    elseif choice == 14 then
      reopen(draw(#KINDS) + 1)
    else
      local i, expected, count = draw(#KINDS) + 1, state_of_log(topic)
      assert(tables[i]:update())
      assert.same({ expected, count, step }, { contents(tables[i]), tables[i]:count(), step }, i)
      assert.is_false(deleted[key] and tables[i]:get(key) ~= nil or false)
      local mirrored = contents { pairs = function() return pairs(mirror) end }
      if i == 4 then assert.equal(expected, mirrored) end
    end
  end
end

describe("a key in several partitions", function()
  after_each(support.cleanup)

  it("has the same value in every kind of table, in random histories", function()
    for seed = 1, tonumber(os.getenv "HISTORIES") or 40 do
      local ok, failure = pcall(random_history, seed * 7919)
      assert(ok, ("seed %d: %s"):format(seed, failure))
      support.cleanup()
    end
  end)

  it("has its latest value in a past state", function()
    local topic, store = support.topic { partitions = 2, retention_ms = -1 }
    local now = support.now
    for _, r in ipairs { { "a", "new", 0, -5 }, { "a", "old", 1, -9 }, { "b", nil, 0, -5 },
      { "b", "old", 1, -9 } } do
      assert(topic:append(r[1], r[2], { partition = r[3], timestamp = now + r[4] }))
    end
    assert.equal("a=old b=old", contents(store:table("t", { at = { time = now - 6 } })))
    assert.equal("a=new", contents(store:table("t", { at = { time = now - 5 } })))
  end)

  it("is not decoded where a later value replaces it", function()
    local topic, store = support.topic { partitions = 2 }
    local options = { decode = function(text) return assert(tonumber(text), "not a number") end }
    local state = assert(store:table("t", options))
    assert(topic:append("a", "bad", { partition = 0 }))
    assert.matches("not a number", support.raised(state.update, state))
    assert(topic:append("a", "1", { partition = 1 }))
    assert(state:update())
    assert.same({ 1, 1 }, { state:get "a", store:table("t", options):get "a" })
  end)

  for _, shared in ipairs { false, true } do
    describe(shared and "in a shared table" or "in memory", function()
      local topic, store
      before_each(function() topic, store = support.topic(state_spec.CONFIG) end)
      local function open() return assert(store:table("t", { shared = shared })) end

      it("is written once, where another partitioner has put it", function()
        assert(topic:alter { partitions = 4 })
        local state = open()
        for i = 1, 50 do
          local p = partitioner.partition("crc32", "k" .. i, 4)
          assert(topic:append("k" .. i, "old", { partition = p }))
          assert(state:update())
          assert.equal(p, (select(2, state:put("k" .. i, "new"))))
          assert.equal(p, (select(2, state:delete("k" .. i))))
        end
        assert.equal(150, #support.collect(topic:records { partition = "all" }))
        purge(topic)
        assert.equal("", state_of_log(topic))
      end)

      for _, method in ipairs { "put", "delete" } do
        it("uncovers no older value when a " .. method .. " is interrupted", function()
          local state, seen = open(), {}
          assert(topic:alter { partitions = 2 })
          for p = 0, 1 do
            assert(topic:append("k", "v" .. p, { partition = p, timestamp = support.now + 1 + p }))
          end
          local apply_own = state.apply_own
          rawset(state, "apply_own", function(...) -- A crash must leave the old or new value.
            seen[#seen + 1] = state_of_log(topic)
            return apply_own(...)
          end)
          assert(method == "put" and state:put("k", "new") or state:delete "k")
          assert.same({ method == "put" and "k=new" or "" }, seen)
        end)
      end

      it("lets one conditional write win after partitions were added", function()
        local first, second = open(), open()
        local offset = assert(first:put("k2", "100"))
        assert(topic:alter { partitions = 4 })
        assert(first:put("k2", "90", { if_offset = offset }))
        assert.equal("conflict", select(3, second:put("k2", "70", { if_offset = offset })))
        assert.equal("conflict", select(3, first:put("k2", "70", { if_offset = offset })))
      end)

      it("does not mistake another partition's offset for the one that was read", function()
        local reader, other = open(), open()
        assert(reader:put("k2", "100"))
        local _, offset = reader:entry "k2"
        assert(topic:alter { partitions = 4 })
        assert.equal(offset, (topic:append("k2", "50")))
        assert(reader:update() and reader:entry "k2") -- Another request reads the same number.
        for _, state in ipairs { reader, other } do
          assert.equal("conflict", select(3, state:put("k2", "90", { if_offset = offset })))
        end
        assert(reader:put("k2", "40", { if_offset = select(2, reader:entry "k2") }))
      end)

      it("compares the partition too, whatever the handle has returned since", function()
        assert(topic:alter { partitions = 2 })
        assert(topic:append("k", "old", { partition = 0 }))
        local old = open():record "k"
        support.now = support.now + 1
        assert(topic:append("k", "new", { partition = 1 }))
        local state = open()
        local new = state:record "k"
        assert.same({ key = "k", value = "new", partition = 1, offset = old.offset,
          timestamp = support.now }, new)
        local function put_over(handle, r)
          return handle:put("k", "mine", { if_offset = r.offset, if_partition = r.partition })
        end
        assert.same({ nil, "key 'k' is in partition 1, not 0", "conflict" },
          { put_over(state, old) })
        assert(put_over(open(), new)) -- This handle has returned no offset.
        assert.equal("conflict", select(3, put_over(state, new)))
        assert.is_nil(state:record "absent")
        assert.error_matches(function() state:delete("k", { if_partition = 1 }) end, "if_offset")
        assert.error_matches(function() put_over(state, { offset = 1, partition = -1 }) end,
          "if_partition: a partition expected")
      end)

      it("rejects an older record's offset that its own write has reached again", function()
        assert(topic:alter { partitions = 2 })
        for _, p in ipairs { 0, 0, 1 } do
          support.now = support.now + 1
          assert(topic:append("k", "v", { partition = p }))
        end
        local state = open()
        assert.same({ 1, 1 }, { state:put("k", "new") })
        assert.equal("conflict", select(3, state:put("k", "stale", { if_offset = 1 })))
        assert(state:put("k", "newer", { if_offset = select(2, state:entry "k") }))
      end)

      it("rejects an offset that an older record had in another partition", function()
        assert(topic:alter { partitions = 2 })
        for _, p in ipairs { 0, 0, 0, 1 } do assert(topic:append("k", "v", { partition = p })) end
        for _ = 1, 2 do -- The second time, compaction has removed that record.
          assert.equal("conflict", select(3, open():put("k", "stale", { if_offset = 0 })))
          purge(topic)
        end
        local state = open()
        local offset = assert(state:put("k", "new", { if_offset = select(2, state:entry "k") }))
        assert(state:put("k", "newer", { if_offset = offset }))
      end)

      it("rejects an offset that a deleted record had in another partition", function()
        assert(topic:alter { partitions = 2 })
        local offset, home = topic:append("k", "old")
        local state = assert(topic:append("k", nil)) and open()
        support.now = support.now + 1
        assert.equal(offset, (topic:append("k", "new", { partition = 1 - home })))
        assert.equal("conflict", select(3, state:put("k", "stale", { if_offset = offset })))
      end)

      it("wins a conditional write at once, also over a later tombstone", function()
        local first, second = open(), open()
        assert(first:put("k2", "1") and first:delete("k2", { timestamp = support.now + 1000 }))
        assert(topic:alter { partitions = 4 })
        local append, code = first.apply_own, nil
        rawset(first, "apply_own", function(...) -- The rival comes right after the append.
          code = code or select(3, second:put("k2", "second", { if_offset = false })) or "won"
          return append(...)
        end)
        assert(first:put("k2", "first", { if_offset = false }))
        assert.same({ "conflict", "first" }, { code, open():get "k2" })
      end)

      it("loses a conditional write to a record that reaches another partition first", function()
        assert(topic:alter { partitions = 3 })
        local state = open()
        local find = state.find
        rawset(state, "find", function(...) -- The rival comes between check and append.
          state.find = find
          assert(topic:append("k", "rival", { partition = 2 }))
          return find(...)
        end)
        local _, _, code = state:put("k", "mine", { if_offset = false, partition = 1 })
        assert.same({ "conflict", "rival" }, { code, open():get "k" })
      end)

      it("counts exactly in processes that write to different partitions", function()
        assert(topic:alter { partitions = 3 })
        local path, pipes = tostring(store):match "%((.*)%)", {}
        for p = 0, 2 do
          pipes[p + 1] = support.launch(path .. "/../counter" .. p .. ".lua", [[
            local path, p, shared = ...
            local store = assert(require("sediment").open(path, { background = false }))
            local state, won = assert(store:table("t", { shared = shared == "true" })), 0
            for i = 1, 2000 do
              local ok, why, code = state:put(i, p, { if_offset = false, partition = tonumber(p) })
              assert(ok or code == "conflict", why)
              won = won + (ok and 1 or 0)
            end
            print(won)
          ]], path, tostring(p), tostring(shared))
        end
        local total = 0
        for _, pipe in ipairs(pipes) do total = total + assert(tonumber((pipe:read "*l"))) end
        assert.equal(2000, total)
      end)

      it("costs no memory once deleted, if the partitioner has placed all keys", function()
        store = support.open()
        assert(store:topic("t", { partitions = 4 }))
        local state = open()
        for i = 1, 1000 do assert(state:put(i, "v") and state:delete(i)) end
        assert.equal(0, shared and select(5, state.map:count()) or next(state.versions) or 0)
      end)
    end)
  end
end)
