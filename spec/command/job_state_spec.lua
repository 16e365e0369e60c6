-- A job's checkpoint and commits are the user's data: when they are kept, and when a run stops.
local commands = require "commands"
local core = require "sediment.core"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local COUNT = [[init = function(s) s.n = 0 end, on_record = function(_, s) s.n = s.n + 1 end,
  on_done = function(s) print(s.n) end,]]
local COMPACT = { cleanup_policy = "compact" }

describe("a job", function()
  local directory, store
  before_each(function() directory, store = commands.begin() end)
  after_each(support.cleanup)

  local function write(fields, topics, name)
    local start = ("return { topics = { %s }, checkpoint = true,\n"):format(topics or "'t'")
    commands.write(scripts.STOP_CLOCK .. start .. fields .. "}", name)
  end
  local function run(...) return commands.run("-q", ...) end
  local function result(...) return (support.succeeded(run(...))) end
  local function file()
    return directory .. "/store/" .. disk.list(directory .. "/store", "sediment.run-")[1]
  end
  local function saved() return not file():find "lock$" and disk.read(file()) end
  local function stops(reason)
    local before = assert(saved())
    assert(store:maintain())
    local output, message, status = run()
    assert.same({ "", 1, before }, { output, status, saved() })
    assert.matches(reason .. ".*keeps the state.*%-%-from earliest", message)
  end

  --- Rewrites the metadata as 0.2.0 saved it.
  local function downgrade()
    local checkpoint, state = assert(core.checkpoint_open(store, "s")), {}
    assert(checkpoint:load())
    local meta, old = checkpoint:decode {}, {}
    checkpoint:decode(state)
    for name in ("schema topics isolation key positions caught_up anchors"):gmatch "%S+" do
      old[name] = meta[name]
    end
    old.positions.t[0].first = nil
    assert(checkpoint:save({}, { old }, state))
    checkpoint:close()
  end

  describe("that cannot resume", function()
    it("is rebuilt if the log has every record since the job began", function()
      commands.fill(5):delete_records(2)
      store:topic("u", {}):append("k", "v")
      write(COUNT)
      run()
      write(COUNT, "'t', 'u'")
      local output, notice = run()
      assert.equal("4\n", output)
      assert.matches("starting again", notice)
    end)

    it("stops otherwise, and remembers a topic that it no longer reads", function()
      local topic = commands.fill(5)
      store:topic("u", {}):append("k", "v")
      write(COUNT)
      run()
      topic:delete_records(2)
      for _, field in ipairs { "isolation = 'uncommitted',", "key = function() end," } do
        write(COUNT .. field)
        stops "changed.*offsets 0 to 1 of t%-0 were deleted"
      end
      write(COUNT, "'u'")
      stops "topics changed"
      assert.equal("6\n", result "--keep-state")
      write(COUNT, "'t', 'u'")
      stops "topics changed"
      assert.equal("6\n", result "--keep-state")
      write(COUNT .. "schema = 2", "'t', 'u'")
      assert.matches("the log cannot rebuild the checkpoint", (select(2, run())))
      assert.equal("4\n", result "--force")
      assert.equal(2, select(3, run("--keep-state", "--from=earliest")))
    end)

    it("stops on a corrupt checkpoint that the log cannot rebuild", function()
      write(COUNT)
      local topic = commands.fill(5)
      run()
      topic:delete_records(1)
      disk.write(file(), "?" .. saved():sub(2))
      stops "corrupt"
      assert.equal(1, select(3, run "--keep-state"))
      assert.equal("4\n", result "--from=earliest")
    end)

    it("is rebuilt after compaction, when maintenance may also remove the checkpoint", function()
      local topic = commands.fill(6, COMPACT)
      write(COUNT)
      run()
      topic:append "k1"
      support.purge(topic)
      assert(store:maintain())
      assert.is_false(saved())
      assert.equal("2\n", result())
    end)

    it("stops after compaction with rebuild = false, even if that is a later edit", function()
      local topic = commands.fill(6, COMPACT)
      write(COUNT)
      run()
      write(COUNT .. "rebuild = false")
      run()
      topic:append "k1"
      support.purge(topic)
      stops "resync.*rebuild = false"
      assert.equal("6\n", result "--keep-state")
      assert.same({ "6\n", "", 0 }, { run() })
    end)

    it("stops if compaction overtakes it while it runs, after records were deleted", function()
      local topic = commands.fill(6, { cleanup_policy = "compact,delete", retention_ms = -1 })
      write(COUNT)
      run()
      topic:delete_records(1)
      commands.fill(2)
      write [[commit_every = 1, init = function(_, store) T = store:topic "t" end,
        on_record = function()
          T:append "k1" T:roll()
          for days = 0, 2, 2 do T:compact { force = true, now = (os.time() + days * 1e5) * 1e3 } end
        end]]
      local _, message, status = run()
      assert.matches("resync.*the checkpoint is unchanged", message)
      assert.equal(1, status)
      write(COUNT)
      stops "resync"
    end)

    it("never rebuilds a state that has outlived its topic", function()
      commands.fill(4, COMPACT)
      write(COUNT)
      run()
      store:delete_topic "t"
      local topic = commands.fill(2, COMPACT)
      stops "recreated"
      assert.equal("6\n", result "--keep-state")
      topic:append "k1"
      support.purge(topic)
      stops "resync"
    end)
  end)

  describe("with a new init", function()
    local OLD = [[init = function(s) s.n, s.once, s.by = 0, true, { a = 1 } end,
      on_record = function(_, s) s.n, s.once, s.by = s.n + 1, nil, { b = 1 } end,]]
    local NEW = [[init = function(s) s.n, s.once, s.by = 0, true, { ["a"] = 1, c = 7 }
        s.sum, s.list = 0, {} LIST = s.list end,
      on_record = function(r, s) s.sum, LIST[1] = s.sum + #r.value, r.value
        s.once = nil end,
      on_done = function(s) s = s.all or s print(s.n, s.once, s.by["a"], s.by.c, s.sum) end,]]

    for _, keyed in ipairs { "", "key = function() return 'all' end," } do
      for _, old in ipairs { false, true } do
        it("gets its fields, not removed ones " .. keyed .. (old and " (0.2.0)" or ""), function()
          commands.fill(2)
          write(OLD .. keyed)
          run()
          if old then downgrade() end
          write(NEW .. keyed)
          for sum = 1, 2 do
            commands.fill(1)
            assert.equal("2\tnil\tnil\t7\t" .. sum .. "\n", result())
          end
        end)
      end
    end

    it("gets them for keys without new records, and calls init only then", function()
      local script = [[key = function(r) return r.key end, on_record = function() end,
        init = function(s) io.write "i" s.%s = 1 end,
        on_done = function(all) for k = 0, 2 do io.write(all["k" .. k].new or "-") end end]]
      commands.fill(3)
      for _, step in ipairs {
        { "old", "iii---" }, { "old", "---" }, { "old ", "i---" },
        { "new", "iii111" }, { "new", "111" },
      } do
        write(script:format(step[1]))
        assert.equal(step[2], result())
      end
    end)
  end)

  it("warns about a checkpoint that another file has written", function()
    commands.fill(2)
    write(COUNT)
    run()
    local function warning(path, ...)
      return (select(2, scripts.sediment(directory, "run", path, "-q", "--store=store", ...)))
    end
    assert.equal("", warning(directory .. "/./s.lua"))
    write(COUNT .. " ", nil, "other.lua")
    for _ = 1, 2 do assert.matches("written by .*/s.lua", warning("other.lua", "--group=s")) end
    write(COUNT, nil, "moved.lua")
    assert.matches("written by .*/s.lua", warning("moved.lua", "--group=s"))
    assert.equal("", warning("moved.lua", "--group=s"))
  end)

  it("warns about records that are deleted while it runs", function()
    for _, checkpoint in ipairs { "true", "false" } do
      local last = commands.fill(1):latest()
      commands.write([[return { topics = { "t" }, checkpoint = ]] .. checkpoint .. [[,
        init = function(_, store) T = store:topic "t" end,
        on_record = function(r)
          if r.key == "last" then return os.exit(0) end
          T:roll() T:append "lost" T:roll() T:delete_records(T:latest())
          T:retain() require("sediment.core").purge(T, 0) T:append "last"
        end }]])
      local expected = ("offsets %d to %d were deleted"):format(last, last)
      assert.matches(expected, (select(2, run("--follow", "--from", tostring(last - 1)))))
    end
  end)

  it("has commits that do not expire, also after groups --seek", function()
    support.open(directory .. "/store", { options = { offsets_retention_minutes = "7d" } })
    commands.fill(3, { retention_ms = -1 })
    commands.write(commands.COUNT)
    run()
    local other = store:consumer { group = "other", topics = { "t" } }
    assert(other:poll() and other:commit() and other:close())
    local later = { now = (os.time() + 400 * 86400) * 1000 }
    assert.equal(1, store:maintain(later).offsets_expired)
    support.succeeded(
      scripts.sediment(directory, "groups", "s", "--seek=1", "-t", "t", "--store=store"))
    assert.equal(0, store:maintain(later).offsets_expired)
    assert.equal("2\t3\n", result())
  end)

  for name, fields in pairs {
    ["is closed"] = "on_record = send, on_done = function() hub:close() end",
    ["is collected"] = "on_record = function() open():append_async('k', big) collectgarbage() end",
    ["gets a retry"] = [[on_record = function() out:append_async("k", "", { on_done = function()
      out:append_async("k", "", { on_done = send }) end }) end]],
    ["has a callback that raises"] = [[dead_letter = "dead", on_record = function()
      hub:deliver() out:append_async("k", big, { on_done = fail_once }) end]],
    ["is waited for too late"] = [[on_record = function()
      if last then assert(last:wait()) end last = send() end]],
  } do
    it("does not commit a failed append to another store that " .. name, function()
      commands.fill(2)
      commands.write([[local big, hub, last = ("x"):rep(1000)
        local function open()
          hub = require("sediment").open "hub"
          return hub:topic("out", { max_message_bytes = 200 })
        end
        local out = open()
        local function send() return out:append_async("k", big) end
        local function fail_once() if not last then last = true error "lost" end end
        return { topics = { "t" }, ]] .. fields .. "}")
      assert.same({ 1 }, { select(3, run()), commands.committed() })
    end)
  end

  describe("and erase", function()
    local LATEST = "on_record = function(r, s) s[tonumber(r.key) or r.key] = { r.value, 1000 } end,"
    local topic
    before_each(function()
      topic = commands.fill(3, { cleanup_policy = "compact,delete", retention_ms = -1 })
      topic:append(77, "v")
    end)
    local function erase(key)
      local report = assert(topic:erase(key))
      return { report.checkpoints, report.kept_checkpoints }
    end

    for _, key in ipairs { "k1", 77 } do
      it("removes the checkpoint for a key that only it still has: " .. key, function()
        write(LATEST)
        run()
        store:delete_topic "t"
        topic = store:topic("t", COMPACT)
        assert.same({ 0, {} }, erase "k11")
        assert.same({ 0, { "s" } }, erase "k")
        assert.same({ 0, { "s" } }, erase(1000))
        assert.same({ 1, {} }, erase(key))
        assert.is_false(saved())
      end)
    end

    it("keeps totals that the log cannot rebuild and that do not name the key", function()
      write(COUNT)
      run()
      topic:delete_records(1)
      assert.same({ 0, { "s" } }, erase "k2")
      assert.equal("5\n", result())
    end)

    it("lists a checkpoint with rebuild = false, or of another topic", function()
      write(COUNT .. "rebuild = false")
      run()
      store:topic("u", {}):append("k1", "copy")
      write(LATEST, "'u'")
      run "--group=copies"
      assert.same({ 0, {} }, erase "nobody")
      assert.same({ 0, { "copies", "s" } }, erase "k1")
      write(COUNT .. "rebuild = false")
      assert.equal("5\n", result())
    end)
  end)
end)
