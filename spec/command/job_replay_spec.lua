-- When an exactly-once job may rebuild its state, and when it keeps or writes its checkpoint.
local commands = require "commands"
local core = require "sediment.core"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local COUNT = "s.n = (s.n or 0) + 1 out:append(nil, s.n)"
local UNIQUE = "if view:get(r.key) then return end view:put(r.key, 1) " .. COUNT
local INDEX = "s[r.key] = r.value out:append(nil, r.value or 'gone')"

describe("an exactly-once job", function()
  local directory, store, input
  before_each(function()
    directory, store = commands.begin()
    assert(store:topic("out", {}) and store:topic("view", { cleanup_policy = "compact" }))
    input = commands.fill(3, { cleanup_policy = "compact,delete", retention_ms = -1 })
  end)
  after_each(support.cleanup)

  local function write(on_record, fields)
    commands.write(scripts.SKIP_CLOCK .. ([[
      local out, view
      return { topics = { "t" }, exactly_once = true,
        init = function(_, store) out, view = store:topic "out", store:table "view" end,
        on_record = function(r, s) %s end, %s }]]):format(on_record, fields or ""))
  end
  local function run(...) return support.succeeded(commands.run("-q", ...)) end
  local function start(...)
    write(...)
    run()
  end
  local function output()
    local list = {}
    for _, _, value in store:topic("out"):records() do list[#list + 1] = value end
    return table.concat(list, " ")
  end
  local function stops(reason)
    local before, _, message, status = output(), commands.run "-q"
    assert.matches(reason .. ".*choose one.*%-%-from earliest", message)
    assert.same({ 1, before }, { status, output() })
  end
  local function continues(expected, ...)
    run(...)
    assert.equal(expected, output())
  end
  local function lose_checkpoint() assert.equal(1, core.checkpoint_remove(store, "s")) end
  local function checkpoint_path()
    return directory .. "/store/" .. disk.list(directory .. "/store", "sediment.run-")[1]
  end

  --- Rewrites the checkpoint and the commit as 0.3.0 saved them.
  local function downgrade()
    local file, state = assert(core.checkpoint_open(store, "s")), {}
    assert(file:load())
    local saved = file:decode {}
    file:decode(state)
    saved.history, saved.restartable = nil, nil
    assert(file:save({}, { saved }, state))
    file:close()
    local consumer = assert(store:consumer { group = "s", topics = { "t" } })
    local commit = { offset = commands.committed(), metadata = "checkpoint " .. saved.token }
    assert(consumer:commit { t = { [0] = commit } } and consumer:close())
  end

  it("stops if it has missed a tombstone, since its output still has the key", function()
    start "if r.value then view:put(r.key, 1) else view:delete(r.key) end"
    assert(input:alter { delete_retention_ms = 0 } and input:append("k1", nil))
    for _ = 1, 2 do
      support.now = support.now + 1000
      assert(input:append("k2", "v") and input:roll() and input:compact { force = true })
    end
    stops "unread deletions"
    assert(core.checkpoint_remove(store, "s"))
    stops "unread deletions"
    run "--keep-state"
    run()
  end)

  it("does not miss a tombstone that was removed before it read the key", function()
    assert(input:append("k1", nil))
    support.purge(input)
    write("if r.key == 'k0' then error 'stop' end out:append(nil, r.key)", "commit_every = 1")
    commands.run "-q"
    lose_checkpoint()
    write("out:append(nil, r.key)", "commit_every = 1")
    continues "k2 k0"
  end)

  it("warns that --from counts into its own table again", function()
    start "view:incr('n', 1, { init = 0 })"
    assert.matches("count records twice", (select(2, commands.run "--from=earliest")))
  end)

  it("rejects --no-commit for a script with declared tables", function()
    commands.fill(1)
    commands.write 'return { topics = { "t" }, tables = { a = {} }, on_record = error }'
    local _, message, status = commands.run "--no-commit"
    assert.equal(2, status)
    assert.matches("declares tables", message)
  end)

  it("gets a fresh script if it starts again after init has read its declared tables", function()
    commands.fill(1)
    commands.write [[local n
      return { topics = { "t" }, tables = { a = {}, b = {} },
        init = function(db) n = n or db.a:get "n" or 0 end,
        on_record = function(_, db) assert(db.a:put("n", n + 1) and db.b:put("k", "")) end }]]
    commands.run()
    assert(store:delete_topic "b")
    assert.matches("starting again", (select(2, commands.run())))
    assert.equal("1", store:kv("a"):get "n")
  end)

  it("runs its top-level code once if it starts again before any record", function()
    commands.fill(1)
    commands.write [[print "loaded"
      local a
      return { topics = { "t" }, exactly_once = true, checkpoint = false,
        init = function(_, own) a = assert(own:kv "a") end, on_reset = function() end,
        on_record = function(r) assert(a:incr(r.key, 1, { init = 0 })) end }]]
    assert.equal("loaded\n", (commands.run()))
    assert(store:delete_topic "a")
    local printed, message = commands.run()
    assert.matches("starting again", message)
    assert.equal("loaded\n", printed)
  end)

  it("warns that --no-commit does not hold back its output", function()
    write(COUNT)
    assert.matches("warning: %-%-no%-commit", (select(2, commands.run "--no-commit")))
  end)

  it("makes each step of a loop over a kv a read", function()
    assert(store:kv "keys":put("a", 1) and store:kv "keys":put("b", 1))
    write([[for key in keys:range() do
      out:append(nil, key)
      local other = require("sediment").open("store", { background = false })
      assert(other:topic("keys"):append("b", nil) and other:close())
    end]], "init = function(_, store) out, keys = store:topic 'out', store:kv 'keys' end")
    continues "a a a"
  end)

  describe("without its checkpoint", function()
    it("stops if one run has written a topic and another has read it", function()
      start "view:put(r.key, 1)"
      input:append("k1", "again")
      start "s.seen = view:get(r.key)"
      lose_checkpoint()
      stops "read its own output"
      run "--from=latest"
    end)

    it("stops if an edited script reads the output in its replay", function()
      start "view:put(r.key, 1)"
      input:append("new", 1)
      write(UNIQUE, "schema = 2, dead_letter = 'dead'")
      stops "read its own output, topic 'view'"
      assert.equal(0, store:topic("dead"):latest())
    end)

    it("continues if all of its state is in its tables", function()
      start "out:append(nil, view:incr('n', 1, { init = 0 }))"
      for _, expected in ipairs { "1 2 3 4", "1 2 3 4 5" } do
        lose_checkpoint()
        input:append("k", "v")
        continues(expected)
      end
      assert(store:topic("more", {}):append("k", "v"))
      write("out:append(nil, view:incr 'n')", "topics = { 't', 'more' }")
      continues "1 2 3 4 5 6"
    end)

    it("compares the replay of an edited script that has the same schema", function()
      start(COUNT)
      lose_checkpoint()
      write("s.n = 5 " .. COUNT)
      stops "has not rebuilt the state"
    end)

    it("stops a replayed loop that deletes keys until none is left", function()
      start "view:put(r.key, 1)"
      write("while view:count() > 0 do view:delete((view:pairs()())) end", "schema = 2")
      stops "read its own output, topic 'view'"
    end)

    it("stops after a tick's output even if no record is to be replayed", function()
      start("", "tick_ms = 1, on_tick = function(s) " .. COUNT .. " os.execute 'kill $PPID' end")
      local older = disk.read(checkpoint_path())
      commands.run "--follow"
      disk.write(checkpoint_path(), older)
      stops "on_tick"
    end)

    it("stops if records that its state has counted were deleted", function()
      input:delete_records(1)
      start(COUNT)
      lose_checkpoint()
      continues "1 2"
      input:delete_records(2)
      lose_checkpoint()
      stops "offsets 1 to 1 of t%-0 were deleted"
    end)

    it("stops if the replay gives another state, unless --keep-state accepts that", function()
      start("s.n = (s.n or 0) + tonumber(view:get 'price' or 1) out:append(nil, s.n)")
      assert(store:topic("view"):append("price", 2) and input:append("new", 1))
      lose_checkpoint()
      for _ = 1, 2 do stops "has not rebuilt the state" end
      continues("1 2 3 8", "--keep-state")
    end)

    it("reports no dead letters in a replay, and replays again after its failures", function()
      start("assert(not arg[1]) " .. COUNT, "dead_letter = 'dead'")
      lose_checkpoint()
      assert.matches("3 of the replayed records failed.*choose", (select(2, commands.run "fail")))
      input:append("new", 1)
      continues "1 2 3 4"
    end)

    it("stops with a new schema if on_done has written and changed the state", function()
      local BILL = "on_done = function(s) out:append(nil, s.n) s.n = 0 end,"
      start(COUNT, BILL)
      write(COUNT, BILL .. "schema = 2")
      stops "on_done has changed the state"
      input:append("new", 1)
      continues("1 2 3 3 1 1", "--keep-state")
    end)

    it("replays from where --from has started the state", function()
      write(COUNT)
      run "--from=latest"
      for _, expected in ipairs { "1", "1 2" } do
        lose_checkpoint()
        input:append("new", 1)
        continues(expected)
      end
    end)

    it("stops if groups --seek has replaced its offsets, except with the log start", function()
      local function seek(to)
        support.succeeded(
          scripts.sediment(directory, "groups", "s", "--store=store", "-t", "t", "--seek", to))
      end
      start(COUNT)
      lose_checkpoint()
      for _ = 1, 2 do seek "latest" end
      stops "replaced its offsets"
      seek "earliest"
      continues "1 2 3 1 2 3"
    end)

    it("compares states by their contents, on every Lua version", function()
      local file = assert(core.checkpoint_open(store, "s"))
      local function of(state)
        state.cycle = state
        return (file:fingerprint(state))
      end
      local shared = { 0.1 + 0.2, 1.0, 0.1 + 0.2 - 0.3 }
      assert.equal("fad4e9ade96fef6a", of { a = shared, b = shared })
      assert.equal("fad4e9ade96fef6a", of { b = { 0.3, 1, 0 }, a = { 0.3, 1, 0 } })
      assert.not_equal(of { a = { 1 }, b = { 2 } }, of { a = { 2 }, b = { 1 } })
      assert.not_equal(of { 2 ^ 40 }, of { 2 ^ 40 + 1 })
      file:close()
    end)

    it("needs no deleted records if it has no state", function()
      start "out:append(nil, r.value)"
      assert(input:delete_records(2) and input:append("k", 4))
      lose_checkpoint()
      continues "1 2 3 4"
    end)

    for release, convert in pairs { ["0.3.0"] = downgrade, ["this release"] = function() end } do
      it("replays lookups in a table of others, with commits of " .. release, function()
        start("view:get(r.key) " .. COUNT)
        convert()
        lose_checkpoint()
        input:append("new", 1)
        continues "1 2 3 4"
      end)
    end

    it("finds out that it read its output under 0.3.0, before it replaces the file", function()
      start(UNIQUE)
      downgrade()
      write(UNIQUE, "isolation = 'uncommitted', commit_every = 1")
      stops "may be its own output"
      input:append("new", 1)
      stops "its own output"
      continues("1 2 3 4", "--keep-state")
    end)

    it("takes a failed add for a write", function()
      start("out:append(nil, 'read') if not view:add(r.key, 1) then return end " .. COUNT)
      downgrade()
      lose_checkpoint()
      stops "read its own output, topic 'view'"
    end)

    it("neither repeats nor drops what on_commit writes", function()
      assert(input:alter { partitions = 2 } and input:append("k", 4, { partition = 1 }))
      start("s[#s + 1] = r.value",
        "on_commit = function(s) while s[1] do out:append(nil, table.remove(s, 1)) end end")
      lose_checkpoint()
      continues "1 2 3 4"
      lose_checkpoint()
      for p = 0, 1 do input:append("k", 5 + p, { partition = p }) end
      continues "1 2 3 4 5 6"
    end)

    it("also finds that out in a later run", function()
      start("out:append(nil, 'read') " .. UNIQUE)
      downgrade()
      lose_checkpoint()
      run()
      input:append("new", 1)
      stops "read its own output, topic 'view'"
    end)
  end)

  describe("whose own table was recreated", function()
    local TALLY = "out:append(nil, assert(view:incr('n', 1, { init = 0 })))"
    local RECREATE = [[function(_, store)
      assert(store:delete_topic "view" and store:topic("view", { cleanup_policy = "compact" }))
      view = store:table "view"
    end]]
    before_each(function()
      start(TALLY)
      assert(store:delete_topic "view" and store:topic("view", { cleanup_policy = "compact" }))
      input:append("new", 1)
    end)

    it("stops if it opens the table late, until --from starts it again", function()
      write(TALLY, "key = function(r) return r.key end")
      run "--from=earliest"
      assert(store:delete_topic "view" and store:topic("view", { cleanup_policy = "compact" }))
      input:append("new", 2)
      stops "topic 'view'"
      run "--from=latest"
      input:append("new", 3)
      continues "1 2 3 1 2 3 4 1"
    end)

    it("calls on_reset once, which may recreate it again", function()
      write(TALLY, "on_reset = " .. RECREATE)
      for _ = 1, 2 do continues "1 2 3 1 2 3 4" end
    end)

    it("stops despite on_reset if some of its input was deleted", function()
      write(TALLY, "on_reset = function() end")
      input:delete_records(1)
      stops "topic 'view'.*cannot rebuild"
    end)

    it("continues if the script has done that itself", function()
      write(TALLY, "on_done = " .. RECREATE)
      run "--keep-state"
      input:append("new", 2)
      continues "1 2 3 1 1"
    end)

    it("continues if the script no longer opens it", function()
      write("out:append(nil, 'x')", "init = function(_, store) out = store:topic 'out' end")
      continues "1 2 3 x"
    end)
  end)

  it("keeps through maintenance a checkpoint that no replay rebuilds", function()
    start(UNIQUE)
    input:append "k1"
    support.purge(input)
    assert(store:maintain() and input:append("new", 1))
    stops "read its own output"
    continues("1 2 3 4", "--keep-state")
  end)

  describe("and erase", function()
    local function erase(key)
      local report = assert(input:erase(key))
      return { report.checkpoints, report.kept_checkpoints, report.output_topics }
    end

    it("keeps and lists a checkpoint that has read its output, or may have", function()
      start("s[r.key] = 1 " .. UNIQUE)
      assert.same({ 0, { "s" }, { "out", "view" } }, erase "k1")
      assert.matches("job 's'.*topic 'out', the output of a job",
        (scripts.sediment(directory, "erase", "t", "k2", "--store=store")))
      downgrade()
      assert.same({ 0, { "s" } }, erase "k0")
      support.purge(input) -- No record is left to replay.
      input:append("new", 1)
      stops "read its own output"
      continues("1 2 3 4", "--keep-state")
    end)

    it("keeps a checkpoint whose input was deleted", function()
      start(INDEX)
      input:delete_records(1)
      assert.same({ 0, { "s" }, { "out" } }, erase "k2")
      continues "1 2 3 gone"
    end)

    it("makes a job whose state held the key stop or call on_reset", function()
      start(INDEX)
      assert.same({ 1, {}, { "out" } }, erase "k2")
      assert.equal(0, store:maintain { now = (os.time() + 400 * 86400) * 1000 }.offsets_expired)
      for _ = 1, 2 do stops "erased value" end
      write(INDEX, "on_reset = function() print 'reset' end")
      assert.same({ "reset\n", "" }, { (run()), (run()) })
    end)

    it("does so too if an earlier erase has removed the checkpoint", function()
      start(INDEX)
      input:append("unread", 1)
      assert.same({ 1, 0 }, { erase("unread")[1], erase("k2")[1] })
      stops "erased value"
    end)

    it("stops a job whose state held the key in another form", function()
      start "s[r.key:upper()] = r.value"
      assert.equal(1, erase("k2")[1])
      stops "erased value"
    end)

    it("keeps a checkpoint that has counted compacted records of other keys", function()
      input:append("k1", "again")
      start(COUNT)
      assert.same({ 0, { "s" }, { "out" } }, erase "k2")
      continues "1 2 3 4 5"
    end)

    it("lets a job replay whose state did not hold the key", function()
      start "s.has_begun = true out:append(nil, r.offset)"
      assert.equal(1, erase("k2")[1])
      continues "0 1 2 3"
    end)

    it("lists the output again after it has removed the checkpoint", function()
      start(INDEX)
      assert.same({ { "out" }, { "out" } }, { erase("k1")[3], erase("k2")[3] })
    end)

    it("does not reset counters whose other input it compacts", function()
      input:append("k1", "again")
      start("view:incr(r.key, 1, { init = 0 })", "on_reset = function() end")
      assert.same({ 0, { "s" }, { "view" } }, erase "k2")
    end)

    it("lists the output of a job that has continued without its checkpoint", function()
      start "view:add(r.value, r.key)"
      lose_checkpoint()
      run()
      assert.same({ "view" }, erase("k1")[3])
    end)

    it("keeps a state that has counted the erased records", function()
      start(COUNT)
      assert.same({ 0, { "s" }, { "out" } }, erase "k2")
      continues "1 2 3 4"
    end)
  end)

  for _, kind in ipairs { "exactly_once", "checkpoint" } do
    it("saves after a tick only if the state has changed, with " .. kind, function()
      start("s.deep = { n = 0 }", "exactly_once = false, " .. kind .. [[ = true, tick_ms = 1,
        on_tick = function(s)
          SKIPPED_MS = SKIPPED_MS + 1e6
          if COMMITS == 2 then s.deep.n = 1 end
        end,
        on_commit = function()
          if not arg[1] then return end
          COMMITS = (COMMITS or 0) + 1
          io.write(os.remove(arg[1]) and "saved " or "- ")
          if COMMITS == 6 then os.exit(0) end
        end]])
      assert.equal("saved - - saved - - ", (run("--follow", checkpoint_path())))
    end)
  end

  it("lets a repeated on_done read its writes, and then drops them", function()
    write("", "on_done = function() view:incr('n', 1, { init = 0 }) print(view:get 'n') end")
    assert.same({ "1\n", "2\n", "2\n" }, { (run()), (run()), (run()) })
  end)

  it("stops if it writes to a topic that it reads by default", function()
    write(COUNT, "topics = { 't', 'out' }")
    local _, complaint, status = commands.run "-q"
    assert.matches("the job writes to topic 'out'", complaint)
    assert.equal(1, status)
    write(COUNT, "from = { 't', 'out' }")
    assert.same({ "", "", 0 }, { commands.run "-q" })
  end)
end)
