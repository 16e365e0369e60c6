-- sediment run --dry-run
local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("a dry run", function()
  local directory, store, input

  local function shell(command)
    local pipe = assert(io.popen(("cd '%s' && %s"):format(directory, command)))
    local output = pipe:read "*a"
    pipe:close()
    return output
  end

  local function command(...)
    local run = scripts.sediment_command(directory, "run", "s.lua", "--store=store", "-n", ...)
    return ("(export TMPDIR='%s/tmp'; %s) 2>&1"):format(directory, run)
  end

  local function expect(status, pattern, ...)
    local output = shell(command(...) .. "; echo status $?")
    assert.matches(pattern .. ".*status " .. status .. "\n$", output)
    return output
  end

  local function write(body, top)
    commands.write((top or "") .. " return { format = 'json', views = { v = { from = 't', " ..
      "map = function(n, view) " .. body .. " end } } }")
  end

  local function build(body, ...)
    write(body)
    assert.equal(0, (select(3, commands.run(...))))
  end

  before_each(function()
    directory, store = commands.begin()
    assert(store:topic("t", { partitions = 3, cleanup_policy = "compact" }))
    input = assert(store:kv "t")
    assert(input:put("a", "1"))
    assert(input:put("b", "2"))
    shell "mkdir tmp"
  end)
  after_each(function()
    local left = shell "ls -A tmp"
    support.cleanup()
    assert.equal("", left)
  end)

  it("shows the differences of an edit, and writes nothing", function()
    build "return n"
    store:close()
    local digest = "find store -type f | sort | xargs cksum"
    local before = shell(digest)
    write "if n == 1 then return 5 end"
    expect(0, "2 rows read.*0 added, 1 changed, 1 removed\n  a: 1 %-> 5\n  b: 2 %-> none")
    assert.equal(before, shell(digest))
  end)

  it("names a view that an edit drops, until its memo is deleted", function()
    local view = "{ from = 't', map = function(n) return n end }"
    commands.write(("return { views = { v = %s, old = %s } }"):format(view, view))
    support.succeeded(commands.run())
    assert.not_matches("no longer", expect(0, "view old: 2 rows read"))
    write "return n"
    expect(0, "\nview old: no longer in the script")
    assert(store:delete_topic "old.memo")
    assert.not_matches("old", expect(0, "view v"))
  end)

  it("does not name a view that has moved to another job", function()
    local view = "{ from = 't', map = function(n) return n end }"
    commands.write(("return { views = { v = %s, moved = %s } }"):format(view, view))
    support.succeeded(commands.run())
    commands.write(("return { views = { moved = %s } }"):format(view))
    support.succeeded(commands.run "--group=other")
    write "return n"
    assert.not_matches("view moved", expect(0, "view v"))
  end)

  it("exits with 3 only without a lag", function()
    build("return io.open 'flag' and 0 or n", "--group=other")
    expect(0, "0 changed")
    commands.write("", "flag")
    expect(3, "2 changed", "--group=other")
    expect(3, "2 changed")
    assert(input:put("c", "3"))
    expect(0, "differences are expected.*lag")
  end)

  it("expects differences if an input changes meanwhile", function()
    build [[if not io.open "flag" then return n end
      local store = require("sediment").open "store"
      store:kv("t"):put("c", "3")
      store:close()
      return 0]]
    commands.write("", "flag")
    expect(0, "differences are expected")
  end)

  it("expects differences while an expired row has no tombstone", function()
    assert(input:put("c", "3", { ttl = "100ms" }))
    assert(store:topic("t", { key_expiry = false }))
    build "return io.open 'flag' and 0 or n"
    shell "touch flag; sleep 0.1"
    expect(0, "differences are expected: expired")
  end)

  it("exits with 1 if any row fails, and for new warnings", function()
    build "return n + 1"
    write "return nil"
    expect(1, "warning: .*no row")
    write "assert(n ~= 1) return n + 1"
    expect(1, "1 failed.*failing failed/row/a")
    assert.equal(1, (select(3, commands.run())))
    expect(1, "1 failed.*failing failed/row/a")
    write "return n + 1"
    expect(0, "0 changed")
  end)

  for kind, result in pairs { map = "return n + 1", sum = "view:emit(view.key, n + 1)" } do
    it("exits with 1 for a skipped row of a " .. kind .. " only if it has results", function()
      local function write_skipping(test)
        commands.write(([[return { format = "json", views = { v = { from = "t", on_error = "skip",
          %s = function(n, view) assert(%s) %s end } } }]]):format(kind, test, result))
      end
      assert(input:put("c", "{}"))
      write_skipping "true"
      support.succeeded(commands.run())
      expect(0, "1 failed.*skipped failed/row/c")
      write_skipping "n ~= 0"
      expect(0, "1 failed.*skipped failed/row/c")
      write_skipping "n ~= 1"
      expect(1, "failing failed/row/a.*skipped failed/row/c")
      assert.equal(1, (select(3, commands.run())))
      expect(1, "failing failed/row/a")
    end)
  end

  it("exits with 1 if an edit skips every emit, also once the job has run it", function()
    local text = [[return { format = "json", views = {
      v = { from = "t", sum = function(n, view) view:emit(view.%s, n) end } } }]]
    commands.write(text:format "key")
    support.succeeded(commands.run())
    commands.write(text:format "kye")
    expect(1, "would become empty")
    assert.equal(1, (select(3, commands.run())))
    expect(1, "would become empty")
  end)

  it("exits with 1 if an edit empties a view that its last build left empty", function()
    build "return n > 2 and n or nil"
    assert(input:put("c", "3"))
    assert.equal(0, (select(3, commands.run())))
    write "return nil"
    expect(1, "1 removed")
  end)

  it("splits no transaction that commits while it copies the inputs", function()
    assert(store:kv "u":put("a", "1") and store:kv "u":put("b", "2"))
    commands.write [[local core, store = require "sediment.core", require("sediment").open "store"
      local caught_signal, t, u, calls = core.caught_signal, store:kv "t", store:kv "u", 0
      function core.caught_signal() -- It is called for each row that is copied.
        calls = calls + 1
        if calls < 20 then
          assert(store:transaction(function(tx)
            tx:put(t, "0" .. 99 - calls, "1")
            tx:put(u, "0" .. 99 - calls, "1")
            tx:incr(t, "a", 1)
            tx:incr(u, "a", 1)
          end))
        end
        return caught_signal()
      end
      local function same_as(other)
        return function(n, view) return assert(view:get(other, view.key) == n) end
      end
      return { views = { v = { from = "t", with = { "u" }, map = same_as "u" },
        w = { from = "u", with = { "t" }, map = same_as "t" } } }]]
    assert.not_matches("failed", expect(0, "view w"))
  end)

  describe("of tables whose files lack many records", function()
    -- The script fails if the dry run keeps half of what `load` appends in an overlay.
    local GUARD = [[local Overlay = require "sediment.table.shared.overlay"
      local add = Overlay.add
      function Overlay:add(key, version)
        self.bytes = (self.bytes or 0) + #(version.value or "")
        assert(self.bytes < 500000, "the table is in private memory")
        return add(self, key, version)
      end]]
    local LARGE = '"' .. ("x"):rep(10000) .. '"'

    local function load(topic)
      for i = 1, 100 do assert(topic:append("k" .. i, LARGE)) end
    end

    local function remove_table_files()
      store:close()
      shell "rm store/*.shared"
    end

    it("does not hold records in memory that an input's file lacks", function()
      load(assert(store:topic "t"))
      write("return n", GUARD)
      expect(0, "102 rows read.*102 added")
    end)

    it("does not hold an input in memory whose file is unordered", function()
      load(assert(store:topic("u", { cleanup_policy = "compact" })))
      assert(store:table("u", { shared = true }))
      commands.write(GUARD .. [[ return { views = {
        v = { from = "u", map = function(text) return #text end } } }]])
      expect(0, "100 rows read")
    end)

    it("does not hold a view or its memo in memory, as after a restore", function()
      load(assert(store:topic "t"))
      commands.write [[return { format = "json", views = {
        v = { from = "t", collect = function(n, view) view:emit(view.key, n) end } } }]]
      assert.equal(0, (select(3, commands.run())))
      remove_table_files()
      commands.write(GUARD .. [[ return { format = "json", views = { v = { from = "t",
        collect = function(n, view) view:emit(view.key, n ~= 1 and n or nil) end } } }]])
      expect(0, "0 added, 0 changed, 1 removed")
    end)

    it("reads the rows that the table would have", function()
      local topic = assert(store:topic("t", { message_timestamp_after_max_ms = "forever" }))
      local later_ms = require("sediment").now() + 1e10
      load(topic)
      for i = 1, 100 do assert(topic:append("k" .. i, nil)) end
      assert(topic:append("moved", "3", { partition = 0, timestamp = later_ms }))
      assert(topic:append("moved", "4", { partition = 2 }))
      assert(topic:append("expired", "5", { headers = { ["sediment.expires"] = "1" } }))
      remove_table_files()
      write("return n", GUARD)
      expect(0, "3 rows read.*moved: none %-> 3")
    end)
  end)

  it("reports what would stop the job", function()
    write "return n"
    assert(store:kv("v"):put("a", "1"))
    expect(1, "keys that no view has written")
    assert(store:delete_topic "t")
    expect(1, "topic.*'t'")
  end)

  it("copies large rows, keeps a view's size limit, and escapes its examples", function()
    assert(store:topic("t", { max_message_bytes = 2 ^ 25 }))
    assert(input:put("\27\n", '"' .. ("x"):rep(2 ^ 21) .. '"'))
    assert(store:topic("t", { max_message_bytes = 1000 }))
    write "return n"
    assert.is_true(#expect(0, "3 added.*\n  \\x1b\\") < 500)
    assert(store:topic("v", { cleanup_policy = "compact" }))
    expect(1, "1 failed")
  end)

  it("reads the store's schemas, and shows tuples", function()
    commands.write('{"id":1,"schema":"\\"int\\""}', "in.jsonl")
    support.succeeded(scripts.sediment(directory, "schemas", "--store=store", "--import=in.jsonl"))
    assert(store:kv("framed", { ordered = false }):put("k", "\0\0\0\0\1\14"))
    commands.write [[return { format = "registry", views = {
      v = { from = "framed", index = function(n, view) view:emit(n, n) end } } }]]
    expect(0, '%[7,"k"%]: none %-> 7')
  end)

  it("says that ngx is missing", function()
    write "return ngx.md5(n)"
    expect(1, "only in nginx")
    write("return md5(n)", "local md5 = ngx.md5")
    expect(1, "only in nginx")
    write "return n --[[ ngx ]]"
    assert.not_matches("nginx", expect(0, "2 added"))
  end)

  it("rejects other scripts and options", function()
    commands.write "return { topics = { 't' }, init = os.exit, on_record = os.exit }"
    expect(2, "script with views")
    write "return n"
    for _, option in ipairs { "--follow", "--from=earliest", "--no-commit", "--keep-state" } do
      expect(2, "%-%-dry%-run", option)
    end
  end)

  it("removes its copy after a signal, an exit or a closed pipe", function()
    write "if n == 1 then io.popen('kill $PPID'):close() end"
    expect(143, "")
    write "os.exit(7)"
    expect(7, "")
    assert.equal("", shell "ls tmp")
    write "for i = 1, 1e6 do print(i) end"
    shell(command() .. " | head -1")
  end)

  it("removes the private copy of a killed run, and nothing else", function()
    write "print(io.open('/proc/self/stat'):read '*n') io.flush() while true do end"
    local live = assert(io.popen("exec 2> /dev/null; " .. command()))
    local pid = assert(tonumber(live:read "*l"))
    write "return n"
    shell(command())
    local copies, public = shell "ls tmp", shell "find tmp -mindepth 1 -perm /077"
    disk.run(("kill -KILL %d"):format(pid))
    live:close()
    assert.matches("^sediment%-dry%-run%-%w+\n$", copies)
    assert.equal("", public)
    shell "mkdir -p tmp/sediment-dry-run-myself/store mine/disposable-store"
    shell "ln -s ../mine tmp/sediment-dry-run-linked"
    expect(0, "2 added")
    assert.equal("sediment-dry-run-linked\nsediment-dry-run-myself\n", shell "ls tmp; rm -r tmp/*")
    assert.equal("disposable-store\n", shell "ls mine")
  end)
end)
