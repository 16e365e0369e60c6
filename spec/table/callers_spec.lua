-- What a caller does, or leaves undone, does not change a table.
local disk = require "disk"
local state_spec = require "state"
local support = require "support"

describe("a table", function()
  local path, store, topic
  before_each(function() path, store, topic = state_spec.begin() end)
  after_each(support.cleanup)

  for name, options in pairs {
    ["in memory"] = { format = "json", snapshot = true },
    shared = { format = "json", shared = true },
  } do
    for reason, write in pairs {
      conflict = function(state, user) return state:put("u", user, { if_offset = false }) end,
      ["a deletion's conflict"] = function(state) return state:delete("u", { if_offset = 99 }) end,
      too_large = function(state, user)
        user.photo = ("x"):rep(2000000)
        return state:put("u", user)
      end,
      ["a usage error"] = function(state, user)
        user.greet = print
        return pcall(state.put, state, "u", user)
      end,
    } do
      it(("%s forgets an edit whose write fails with %s"):format(name, reason), function()
        local state = assert(store:table("t", options))
        assert(state:put("u", { roles = { "viewer" } }))
        for _, look in ipairs {
          function() return state:get "u" end,
          function() return select(2, state:pairs()()) end,
          function()
            assert.same({ true }, { state:close() })
            state = assert(store:table("t", options))
            return state:get "u"
          end,
          function() -- The record that was read is gone.
            assert(topic:append("u", '{"roles":["viewer"]}'))
            support.purge(topic)
            return state:get "u"
          end,
        } do
          local user = state:get "u"
          user.roles[1] = "admin"
          assert.is_falsy(write(state, user))
          assert.same({ roles = { "viewer" } }, look())
        end
      end)
    end
  end

  for _, shared in ipairs { false, true } do
    it("iterates past what the loop changes, with shared = " .. tostring(shared), function()
      local state, visits = assert(store:table("t", { shared = shared })), {}
      for i = 1, 2000 do assert(state:put(i, "v")) end
      for key in state:pairs() do
        local n = tonumber(key)
        if n then
          visits[n] = (visits[n] or 0) + 1
          assert(state:delete(n % 2 == 0 and n - 1 or n + 1))
          assert(state:put("new" .. n % 500, ("x"):rep(2000))) -- The file is rewritten often.
        end
      end
      for n = 1, 2000, 2 do assert.equal(1, (visits[n] or 0) + (visits[n + 1] or 0), n) end
    end)
  end

  it("gives on_change the old value as it was before an edit, and needs no log for it", function()
    local total = 0
    local state = assert(store:table("t", { format = "json", on_change = function(_, new, old)
      total = total + new.n - (old and old.n or 0)
    end }))
    assert(state:put("k", { n = 1 }))
    for _, if_offset in ipairs { 99, 0 } do
      local value = state:get "k"
      value.n = value.n + 10
      state:put("k", value, { if_offset = if_offset })
    end
    assert.equal(11, total)
    assert(store:delete_topic "t")
    state:get("k").n = 0
    assert.is_nil((state:put("k", state:get "k")))
    assert.same({ n = 11 }, state:get "k")
  end)

  it("iterates while the loop deletes keys that it never had", function()
    local state, visits = assert(store:table "t"), 0
    state_spec.put(topic, "a=1 b=1 c=1 d=1")
    assert(state:update())
    for key in state:pairs() do
      visits = visits + 1
      assert(state:delete(key))
      for i = 1, 20 do assert(state:delete(key .. i)) end
    end
    assert.equal(4, visits)
  end)

  it("says that a write was appended if another key's value is malformed", function()
    local state = assert(store:table("t", { format = "json" }))
    assert(topic:append("bad", "{"))
    assert.matches("^offset 1 was appended.*'bad'", support.raised(state.put, state, "k", 1))
    assert(state:delete "bad")
    assert.equal(1, state:get "k")
  end)

  it("pins no file for a loop that was left", function()
    local state, loops = assert(store:table("t", { shared = true })), {}
    for i = 1, 3000 do
      assert(state:put(i % 10, ("x"):rep(1000)))
      loops[i] = state:pairs()
      assert(loops[i]())
    end
    for line in disk.read("/proc/self/maps"):gmatch "[^\n]+" do
      assert.is_falsy(line:find(path, 1, true) and line:find "%.shared.*deleted")
    end
  end)

  it("is free once the coroutine that was updating it is closed", function()
    local close = rawget(coroutine, "close")
    local state = assert(store:table("t", { on_change = function(key)
      if key == "a" then coroutine.yield() end
    end }))
    state_spec.put(topic, "a=1 b=1")
    local thread = coroutine.create(state.update)
    assert(coroutine.resume(thread, state))
    assert.equal("busy", select(3, state:update()))
    assert((close or coroutine.resume)(thread)) -- LuaJIT cannot close one.
    assert(state:update())
    assert.same({ "dead", "1" }, { coroutine.status(thread), state:get "b" })
  end)
end)

describe("an error object that a callback raises", function()
  after_each(support.cleanup)

  for _, shared in ipairs { false, true } do
    it("passes through update, wait and poll with shared = " .. tostring(shared), function()
      local topic, store = support.topic { cleanup_policy = "compact" }
      local failure = require("sediment.core").error("from a read", "busy")
      local function on_change() error(failure) end
      local state = assert(store:table("t", { shared = shared, on_change = on_change }))
      for _, call in ipairs {
        function() return state:update() end,
        function() return state:wait(0) end,
        function() return state:watch():poll(0) end,
      } do
        assert(topic:append("k", tostring(call)))
        assert.equal(failure, select(2, pcall(call)))
      end
    end)
  end
end)
