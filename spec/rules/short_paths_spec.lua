-- The short paths of a job's get, put and commit have the results of the general ones.
local Outbox = require "sediment.job.output.outbox"
local coalescing = require "sediment.job.output.coalescing"
local conditions = require "sediment.job.output.conditions"
local errors = require "sediment.base.errors"
local new_store = require "sediment.job.output.store"
local size_limits = require "sediment.job.output.size_limits"
local support = require "support"
local transaction = require "sediment.transaction"

local function shown(value)
  if type(value) ~= "table" then return type(value) .. " " .. tostring(value):sub(1, 200) end
  local items = {}
  for key, item in pairs(value) do items[#items + 1] = tostring(key) .. "=" .. shown(item) end
  table.sort(items)
  return "{" .. table.concat(items, ",") .. "}"
end

-- Calls `scenario` with a job on a new store. Returns what it has noted, and the table's contents.
local function run(is_short, options, scenario)
  local store, notes = support.open(support.path()), {}
  local outbox = Outbox.new(store)
  outbox.owns_tables = true
  local job = { store = new_store(outbox), outbox = outbox }
  job.other = assert(store:kv("t", { format = options.format }))
  job.table = assert(job.store:kv("t", { format = options.format, coalesce = true }))

  function job.note(...) notes[#notes + 1] = select("#", ...) .. shown { ... } end
  function job.try(method, ...) job.note(pcall(job.table[method], job.table, ...)) end

  function job.record(f, fails)
    local length, bytes = outbox.length, outbox.bytes
    outbox.edit_count, outbox.may_edit = 0, is_short
    f()
    if fails then
      coalescing.undo(outbox)
      outbox:truncate(length, bytes)
    end
    outbox.edit_count, outbox.may_edit = 0, false
  end

  -- `meanwhile` comes between the checks and the commit.
  function job.commit(meanwhile)
    local writer = transaction.writer
    if not is_short then transaction.writer = function() return false end end
    coalescing.apply(outbox)
    local done, message, code = errors.catch(store.transaction, store, function(tx)
      outbox:send(tx)
      if meanwhile then meanwhile() end
    end, { retries = 0 })
    job.note(done, message, code)
    transaction.writer = writer
    outbox:clear()
    return done or code
  end

  scenario(job, job.try, store)
  job.commit()
  local texts = assert(store:kv "t")
  for key, value in texts:pairs() do
    notes[key] = { #value, value:sub(1, 200), texts:ttl(key) }
  end
  return notes
end

for _, options in ipairs { {}, { format = "json" } } do
  describe("the short paths of a job's table of " .. (options.format or "text"), function()
    after_each(support.cleanup)

    local function compare(name, scenario)
      it(name, function()
        assert.same(run(false, options, scenario), run(true, options, scenario))
      end)
    end

    it("are taken after the first call", function()
      run(true, options, function(job)
        assert(job.other:put("stored", 1))
        job.record(function()
          assert(job.table:put("a", job.table:get "stored"))
          local note, write = spy.on(conditions, "note"), spy.on(Outbox, "write")
          for _, key in ipairs { "stored", "a", "b" } do
            assert(job.table:put(key, job.table:get(key) or 2))
          end
          note:revert()
          write:revert()
          assert.same({ 0, 0 }, { #note.calls, #write.calls })
        end)
        local write = spy.on(transaction, "write")
        job.commit()
        write:revert()
        assert.equal(1, #write.calls)
      end)
    end)

    compare("accept and reject the same arguments", function(job, try)
      local values = { "", "x", "\255", 0, -0.0, 7, 2.0, -3, 1.5, 2 ^ 31, 2 ^ 60, 0 / 0, true,
        false, {}, { n = 1 }, { print }, nil }
      local keys = { "k", "", 7, 7.0, "7", 1.5, 0 / 0, true, ("k"):rep(70000), nil }
      for k = 1, 10 do
        for v = 1, 18 do
          job.record(function()
            try("put", keys[k], values[v])
            try("get", keys[k])
          end)
          if v % 5 == 0 then job.commit() end
          job.record(function() try("get", keys[k]) end)
        end
      end
      job.record(function()
        job.note(pcall(job.table.get, "k"))
        job.note(pcall(job.table.put, nil, "k", 1))
      end)
    end)

    compare("keep and remove deadlines", function(job, try)
      job.record(function()
        try("put", "first", 1)
        try("get", "first")
        assert(job.other:put("stored", 1, { ttl = "100ms" }))
        for _, key in ipairs { "expires", "lasts", "renewed" } do
          try("put", key, 1, { ttl = "100ms" })
        end
        try("put", "lasts", 2)
        try("put", "first", 2, { ttl = "500ms" })
        support.now = support.now + 100
        for _, key in ipairs { "stored", "expires", "lasts", "first" } do try("get", key) end
        try("put", "renewed", 2)
      end)
    end)

    compare("reject a record that is too large for its topic", function(job, try)
      assert(job.store:topic("t"):alter { max_message_bytes = 2000 })
      for size = 1000, 2200, 40 do
        job.record(function()
          try("put", "edited", ("x"):rep(size))
          try("put", "new" .. size, ("x"):rep(size))
        end)
      end
    end)

    compare("reject a write that is too large for the transaction", function(job, try)
      function job.outbox.on_overflow() job.note "overflow" end
      job.record(function()
        try("put", "edited", "x")
        job.outbox.bytes = size_limits.MOST - 100
        try("put", "edited", ("x"):rep(200))
        try("put", "new", ("x"):rep(200))
      end)
    end)

    compare("take back a failed record, also in counts and ranges", function(job, try)
      local function look()
        try "count"
        try("ceiling", "")
        try("floor", "z")
        for _, key in ipairs { "a", "b", "c" } do try("get", key) end
      end
      for round = 1, 4 do
        job.record(function() try("put", "b", round) end)
        job.record(function()
          try("put", "a", 1)
          try("incr", "b", 1)
          if round > 2 then look() end
          try("put", "b", 50)
          try("incr", "b", 1)
          try("put", "c", 1)
          try("delete", "c")
          try("put", "c", 2)
        end, round % 2 == 1)
        job.record(look)
        if round == 2 then job.commit() end
      end
    end)

    compare("see another writer, and conflict with it", function(job, try)
      job.record(function()
        try("get", "k")
        assert(job.other:put("k", 1))
        try("get", "k")
        assert(job.store.real:topic("t"):append("k", "{"))
        try("get", "k")
        try("put", "a", 1)
        try("put", "k", 2)
      end)
    end)

    compare("conflict with a write during the commit", function(job)
      job.record(function() assert(job.table:put("k", job.table:get "k" or 1)) end)
      local function interfere() assert(support.elsewhere(job.other.put, job.other, "k", 2)) end
      assert.equal("conflict", job.commit(interfere))
    end)

    compare("see the job's appends and other handles", function(job, try)
      local second = assert(job.store:table("t", { shared = true, coalesce = true }))
      job.record(function()
        try("put", "k", 1)
        try("get", "k")
        assert(job.store:topic("t"):append("k", 2))
        try("get", "k")
        try("put", "k", 3)
        assert(second:put("k", 4))
        try("get", "k")
        try("put", "k", 5)
        job.note(second:get "k")
      end)
    end)

    compare("drop the writes of a replay", function(job, try)
      job.record(function() try("put", "a", 1) end)
      job.outbox.is_muted = true
      job.record(function() try("put", "b", 1) end)
      job.outbox.is_muted = false
    end)

    compare("reject a write from another coroutine", function(job, try)
      job.record(function()
        try("put", "a", 1)
        job.outbox.thread = coroutine.create(print)
        try("put", "a", 2)
        try("put", "b", 2)
      end)
    end)

    compare("report a deleted topic", function(job, try, store)
      job.record(function()
        try("put", "a", 1)
        try("get", "b")
        assert(store:delete_topic "t")
        try("put", "a", 2)
        try("get", "b")
      end, true)
    end)

    compare("place keys after partitions were added", function(job, try, store)
      job.record(function()
        for i = 1, 20 do try("put", "k" .. i, 1) end
      end)
      job.commit()
      job.record(function()
        for i = 1, 20 do try("put", "k" .. i, 2) end
      end)
      assert(store:topic("t"):alter { partitions = 3 })
      job.commit()
      for p = 0, 2 do job.note(store:topic("t"):latest(p)) end
    end)
  end)
end
