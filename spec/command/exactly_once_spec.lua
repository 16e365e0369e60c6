-- `sediment run` with exactly_once = true; contract/exactly_once.lua has what clusters share.
local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("an exactly-once run", function()
  local directory, store
  before_each(function()
    directory, store = commands.begin()
    assert(store:topic("out", { retention_ms = -1 }))
    assert(store:topic("view", { cleanup_policy = "compact" }))
  end)
  after_each(support.cleanup)

  local function write(fields)
    commands.write((fields:find "commit_every" and scripts.STOP_CLOCK or "") .. [[
      local store, out, view
      local function crash() os.execute "kill -9 $PPID" end
      return { topics = { "t" }, exactly_once = true,
        init = function(_, given)
          store, out = given, given:topic "out"
          view = assert(store:table("view", { shared = true, ordered = true }))
        end,]] .. fields .. "}")
  end
  local function run(...) return commands.run("-q", ...) end
  local function succeeds(expected, ...) assert.same({ expected, "", 0 }, { ... }) end
  local function values(name, from)
    local list = {}
    for _, _, value in (from or store):topic(name):records() do list[#list + 1] = value end
    return table.concat(list, " ")
  end

  it("sends a record whose output has a bad timestamp to the dead letters", function()
    commands.fill(3)
    write [[dead_letter = "dead", on_record = function(r)
      assert(out:append(nil, r.offset, { timestamp = r.offset == 1 and -5 or 1 }))
    end]]
    succeeds("", run())
    assert.same({ "0 2", 1 }, { values "out", store:topic("dead"):latest() })
  end)

  it("stops instead of repeating what a tick has written", function()
    commands.fill(1)
    local fields = [[tick_ms = 1, on_record = function(_, s) s.open = true end,
      on_tick = function(s)
        if not s.open then return end
        s.open = assert(out:append(nil, "closed")) and nil
        os.execute "kill -TERM $PPID"
      end]]
    write(fields)
    run "--follow"
    write(fields .. ", schema = 2")
    local _, errors, status = run "--follow"
    assert.matches("would repeat what on_tick has written", errors)
    assert.same({ 1, "closed" }, { status, values "out" })
    assert.equal(0, (select(3, run "--keep-state")))
  end)

  it("reads its own uncommitted writes", function()
    commands.fill(1)
    for _, key in ipairs { "a", "c", "e" } do assert(store:topic("view"):append(key, key)) end
    write [[on_record = function()
      assert(view:put("b", 0.5) and view:delete "c" and view:add("c", "new", { ttl = "1h" }))
      assert(select(3, view:add("a", "x")) == "conflict" and view:delete "e")
      assert(view:incr("n", 2, { init = 1 }) == 3 and view:incr "n" == 4 and view:expire("a", "1h"))
      assert(view:ttl "c" <= 3600000 and view:ttl "n" == math.huge and view:count() == 4)
      assert(view:floor "f" == "c" and view:ceiling "d" == "n" and view:entry "b" == "0.5")
      assert(store:transaction(function(tx) tx:put(view, "z", tx:get(view, "n")) end))
      assert(not pcall(store.transaction, store, function(tx) tx:delete(view, "a") error "no" end))
      for k, v in view:range { after = "z", reverse = true, limit = 3 } do print(k, v) end
    end]]
    assert.equal("n\t4\nc\tnew\nb\t0.5\n", (support.succeeded(run())))
    local view = assert(store:table "view")
    assert.same({ "a", "0.5", "new", "4", 5 },
      { view:get "a", view:get "b", view:get "c", view:get "z", view:count() })
    assert.is_true(view:ttl "a" < math.huge)
  end)

  it("commits nothing if another writer has changed a key that it has incremented", function()
    commands.fill(1)
    write [[on_record = function()
      out:append("k", view:incr("n", 1, { init = 0 }))
      local other = require "sediment".open("store", { background = false })
      if arg[1] then other:topic("view"):append("n", "10") end
    end]]
    assert.matches("another writer has changed key", (select(2, run "interfere")))
    support.succeeded(run())
    assert.equal("11", values "out")
  end)

  it("rejects a bad record when it is written, not at the commit", function()
    commands.fill(5)
    write [[dead_letter = "dead", on_record = function(r)
      if r.value == "1" then assert(out:append("k", ("x"):rep(2e6))) end
      if r.value == "2" then assert(store:topic("view"):append(nil, "no key")) end
      if r.value == "3" then assert(out:append("k", 0 / 0)) end
      if r.value == "4" then assert(out:append("k", "v", { partition = 7 })) end
      assert(out:append("k", r.value, { timestamp = r.timestamp, headers = { h = "1" } }))
    end]]
    succeeds("", run())
    assert.same({ "5", "1 2 3 4" }, { values "out", values "dead" })
  end)

  it("commits early to stay within the size of a transaction", function()
    commands.fill(40)
    write [[commit_every = false, on_record = function(r, state)
      state.n = (state.n or 0) + 1
      assert(out:append(state.n, ("x"):rep(5e5)))
      if r.value == arg[1] then crash() end
    end]]
    assert.equal(137, select(3, run "25"))
    succeeds("", run())
    local count = 0
    for _, key in store:topic("out"):records() do
      count = count + 1
      assert.equal(count, tonumber(key))
    end
    assert.equal(40, count)
  end)

  it("gives a record a whole transaction if it needs one", function()
    commands.fill(4)
    write [[dead_letter = "dead", on_record = function(r, state)
      state.n = (state.n or 0) + 1
      for _ = 1, ({ 1, 15, 17, 1 })[state.n] do assert(out:append(state.n, ("x"):rep(1e6))) end
    end]]
    succeeds("", run())
    local keys = {}
    for _, key in store:topic("out"):records() do keys[#keys + 1] = key end
    assert.same({ "1" .. ("2"):rep(15) .. "4", "3" }, { table.concat(keys), values "dead" })
  end)

  local COUNT = [[commit_every = 2, on_record = function(r, state)
    state[r.key] = (state[r.key] or 0) + 1
    out:append(nil, state[r.key])
    if r.value == arg[1] then require "sediment.base.crash_points".set("job.committed", crash) end
  end]]

  local function proposals() return #disk.list(directory .. "/store", ".next") end

  it("is backed up with the checkpoint that its last commit names", function()
    commands.fill(6)
    write(COUNT)
    assert.equal(137, select(3, run "4"))
    assert.equal(1, proposals())
    assert(store:backup(directory .. "/copy"))
    succeeds("", scripts.sediment(directory, "run", "-q", "s.lua", "--store", "copy"))
    assert.equal("1 1 1 2 2 2", values("out", support.open(directory .. "/copy")))
  end)

  it("can resume in a backup that was taken while it ran", function()
    commands.fill(60)
    write [[commit_every = 1, on_record = function(r, state)
      state.n = (state.n or 0) + 1
      out:append(nil, state.n)
      if r.offset % 15 == 1 and arg[1] then print "now" io.flush() end
    end]]
    local pipe = scripts.start_sediment(directory, "run", "-q", "s.lua", "x", "--store", "store")
    for i = 1, 4 do
      assert.equal("now", pipe:read "*l")
      assert(store:backup(directory .. "/copy" .. i))
    end
    assert.equal("status 0\n", pipe:read "*a")
    pipe:close()
    for i = 1, 4 do
      succeeds("", scripts.sediment(directory, "run", "-q", "s.lua", "--store", "copy" .. i))
      assert.equal(values "t", values("out", support.open(directory .. "/copy" .. i)))
    end
  end)

  it("leaves no proposal to erase or to a deleted group, and repeats no output", function()
    local topic = commands.fill(6, { cleanup_policy = "compact" })
    write(COUNT)
    assert.equal(137, select(3, run "4"))
    assert.equal(2, assert(topic:erase "k1").checkpoints)
    assert.equal(0, proposals())
    assert.same({ 1, "1 1 1 2" }, { select(3, run()), values "out" })
    assert.equal(137, select(3, run("5", "--from=4")))
    assert.same({ 1, "1 1 1 2 1 1" }, { proposals(), values "out" })
    assert(store:delete_group "s")
    assert.equal(0, proposals())
  end)
end)
