-- A suspended process delays only the writers of what it holds.
local state_spec = require "state"
local support = require "support"
local suspended = require "suspended"

local contents, put = state_spec.contents, state_spec.put

describe("while a suspended process holds", function()
  local path, store, topic, holder
  before_each(function() path, store, topic = state_spec.begin() end)
  after_each(function()
    holder.kill()
    support.cleanup()
  end)

  describe("the lock of a shared table", function()
    it("other handles open, update and write it, and return to the file afterward", function()
      put(topic, "a=1 b=1")
      local old = assert(store:table("t", { shared = true }))
      holder = suspended.in_table(path)
      put(topic, "a=2 b- hot-")
      local new = assert(store:table("t", { shared = true }))
      assert.equal("a=2", contents(new))
      assert(new:put("c", "1", { if_offset = false }))
      assert(old:update())
      assert.equal("a=2 c=1", contents(old))
      assert.same({ 2, "locked" }, { old:count(), old:stats().note_code })
      holder.kill()
      assert(old:update())
      assert.equal("a=2 c=1", contents(old))
      assert.is_nil(old:stats().note_code)
    end)

    it("on_change reports each change once", function()
      local options, heard = state_spec.listener { shared = true }
      local state = assert(store:table("t", options))
      holder = suspended.in_table(path)
      assert(state:put("a", "1") and state:put("b", "1") and state:delete "a")
      holder.kill()
      assert(state:put("c", "1"))
      assert.equal("a:nil>1 b:nil>1 a:nil>nil c:nil>1", (heard():gsub("hot:%S+ ", "")))
    end)

    it("maintenance compacts, and leaves the table's file for later", function()
      put(topic, "a=secret a-")
      holder = suspended.in_table(path)
      assert(topic:roll())
      local report = assert(store:maintain())
      assert.same({ 1, 0 }, { report.cleaned, report.failed })
      assert(store:close())
    end)
  end)

  it("the swap of a segment, writable and read-only handles read it", function()
    assert(topic:alter { file_delete_delay_ms = 0 })
    put(topic, "a=1")
    holder = suspended.in_swap(path)
    assert.equal("1", assert(store:table "t"):get "a")
    for _, readonly in ipairs { "true", "false" } do
      local pipe = support.launch(path .. "/../reader-" .. readonly .. ".lua", [[
        local options = { background = false, readonly = select(2, ...) == "true" }
        print(assert(assert(require("sediment").open(..., options)):table "t"):get "a")
        io.stdout:flush()
      ]], path, readonly)
      assert.equal("1", pipe:read "*l")
    end
    holder.kill()
    put(topic, "a=2")
    assert.equal("2", assert(store:table "t"):get "a")
  end)

  it("a partition's append lock, old and new handles read it", function()
    assert(topic:alter { segment_bytes = 100000 })
    put(topic, "a=1")
    holder = suspended.in_append(path)
    assert.equal("1", assert(store:table "t"):get "a")
    assert.equal("1", assert(store:table("t", { shared = true })):get "a")
    local pipe = support.launch(path .. "/../reader.lua", [[
      local store = assert(require("sediment").open(..., { background = false }))
      print(assert(store:table "t"):get "a")
      io.stdout:flush()
    ]], path)
    assert.equal("1", pipe:read "*l")
  end)
end)
