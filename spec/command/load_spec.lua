-- sediment load: its changes, its guards and its output. The other load_*_spec files have the rest.
local disk = require "disk"
local of = require "commands"
local scripts = require "scripts"
local support = require "support"

describe("sediment load", function()
  local directory, store

  before_each(function()
    support.now = os.time() * 1000 -- The command has the machine's clock.
    directory, store = of.begin()
  end)
  after_each(support.cleanup)

  local function csv(first, last, header, value)
    local lines = { header or "id,n" }
    for n = first, last do lines[#lines + 1] = ("k%d,%s"):format(n, value or n) end
    return table.concat(lines, "\n") .. "\n"
  end

  local function load(text, ...)
    of.write(text, "f.csv")
    return scripts.sediment(directory, "load", "t", "f.csv", "--store=store", "--key=id", ...)
  end

  local function loads(...) return (support.succeeded(load(...))) end

  local function shell(prefix, ...)
    local command = scripts.sediment_command(directory, "load", "t", "--store=store", ...)
    local line = "cd '%s'; %s (%s) 2>&1; echo status $?"
    return scripts.shell(line:format(directory, prefix, command))
  end

  local function log_end() return store:topic "t" and store:topic("t"):latest() end

  -- A dry run has the same verdict.
  local function refuses(pattern, text, ...)
    local before = log_end()
    for _, flag in ipairs { "--dry-run", "--quiet" } do
      local _, complaint, status = load(text, flag, ...)
      assert.same({ 1, before }, { status, log_end() })
      assert.matches(pattern .. ".*nothing was changed", complaint)
    end
  end

  it("names --null if that has blanked a key", function()
    refuses("%-%-null also applies to keys", "id,n\nNA,1\n", "--null=NA")
  end)

  it("notes only real blank lines in a single column without a header", function()
    assert.not_matches("note", (select(2, load("1\n2\n", "--columns=id"))))
    assert.matches("line 2: skipped 1 row ", (select(2, load("1\n\n2\n", "--columns=id"))))
  end)

  it("creates a store whose first creator was killed", function()
    of.write(csv(1, 2), "f.csv")
    disk.run(("mkdir -p '%s/new/sediment.new-0123456789abcdef'"):format(directory))
    local output = support.succeeded(
      scripts.sediment(directory, "load", "t", "f.csv", "--store=new", "--key=id"))
    assert.matches("2 added", output)
  end)

  it("leaves no copy of a table when a dry run is killed", function()
    local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
    for n = 1, 20000 do assert(topic:append("k" .. n, "{}")) end
    of.write(csv(1, 20000), "f.csv")
    local command = scripts.sediment_command(directory, "load", "t", "f.csv", "--store=store",
      "--key=id", "--dry-run")
    local script = [[exec 2>&1; cd '%s'; export TMPDIR="$PWD/it's"; mkdir "$TMPDIR"; (%s) &
      until set -- "$TMPDIR"/*/disposable-store/*; [ -e "$1" ] || ! kill -0 $!; do :; done
      kill -KILL $!]]
    scripts.shell(script:format(directory, command)) -- The remover holds its output open.
    assert.equal("", scripts.shell(('ls -A "%s/it\'s" 2>&1'):format(directory)))
  end)

  it("writes only the differences, in the file's order, and the deletions last", function()
    local counts = "t: 20 added, 0 changed, 0 unchanged, 0 deleted\n"
    assert.equal("t: numbers: n; text: id\n" .. counts, loads(csv(1, 20)))
    local next_file = csv(2, 20):gsub("k9,9", "k9,0"):gsub("k3,", "new,1\n%0")
    local tried = loads(next_file, "--dry-run")
    assert.equal("t (dry run): 1 added, 1 changed, 18 unchanged, 1 deleted\n", tried)
    assert.equal('{"added":1,"changed":1,"deleted":1,"unchanged":18}\n', loads(next_file, "--json"))
    local written = {}
    for _, key, value in store:topic("t"):records { from = 20, format = "string" } do
      written[#written + 1] = key .. "=" .. tostring(value)
    end
    assert.same({ 'new={"id":"new","n":1}', 'k9={"id":"k9","n":0}', "k1=nil" }, written)
    assert.same({ "", 23 }, { loads(next_file, "--quiet"), log_end() })
  end)

  it("rewrites a row that has a deadline, and counts an expired one as absent", function()
    loads(csv(1, 3))
    local rows = assert(store:kv "t")
    assert(rows:put("k1", rows:get "k1", { ttl = "1h" }))
    support.now = support.now - 60000
    assert(rows:put("k2", rows:get "k2", { ttl = "1s" }))
    assert.matches("1 added, 1 changed, 1 unchanged, 0 deleted", loads(csv(1, 3)))
    assert.matches("3 unchanged", loads(csv(1, 3)))
  end)

  it("checks the whole file first", function()
    assert(store:topic("t", { cleanup_policy = "compact" }))
    refuses("line 5: the header has 2 fields", csv(1, 3) .. "k4\n")
    refuses("line 5: the key 'id' is empty.*%-%-row%-numbers", csv(1, 3) .. ",4\n")
    refuses("line 5: the row is too large", csv(1, 3) .. csv(4, 4, "", ("x"):rep(2e6)):sub(2))
    refuses("lines 3 and 3002 have the same key, 'k2', and 2 rows.*%-%-last%-wins",
      csv(1, 3000) .. "k2,a\nk1,b\n")
    refuses("the input is empty", "")
  end)

  it("keeps the last of several rows with --last-wins", function()
    for _, counts in ipairs { "3 added", "3 unchanged" } do
      assert.matches(counts .. ".*2 replaced", loads(csv(1, 3) .. "k2,a\nk2,b\n", "--last-wins"))
    end
    assert.same({ 3, { id = "k2", n = "b" } }, { log_end(), (store:kv("t"):get "k2") })
  end)

  for stored, limit in pairs { [1] = 0, [9] = 4, [20] = 10, [109] = 10, [250] = 25 } do
    it(("deletes at most %d of %d rows by default"):format(limit, stored), function()
      loads(csv(1, stored))
      local one_more = csv(limit + 2, stored + 1)
      refuses(("default limit is %d.*%%-%%-max%%-delete %d"):format(limit, limit + 1), one_more)
      assert.matches(limit .. " deleted", loads(csv(limit + 1, stored)))
    end)
  end

  it("deletes up to --max-delete, and nothing with --keep-missing", function()
    loads(csv(1, 100))
    refuses("allows 59", csv(61, 100), "--max-delete=59%")
    refuses("has no rows.*100%%", "id,n\n", "--max-delete=100")
    assert.matches("0 deleted", loads(csv(61, 100), "--keep-missing"))
    assert.matches("60 deleted", loads(csv(61, 100), "--max-delete=60"))
    assert.matches("40 deleted", loads("id,n\n", "--max-delete=100%"))
  end)

  it("deletes nothing from a pipe by default, and rejects one that ends in a row", function()
    loads(csv(1, 100))
    of.write(csv(2, 100), "f.csv")
    assert.matches("a pipe does not show.*status 1", shell("cat f.csv |", "--key=id"))
    assert.matches("without a line break.*status 1", shell("head -c -1 f.csv |", "--key=id"))
    assert.matches("1 deleted\nstatus 0", shell("cat f.csv |", "--key=id", "--max-delete=1"))
  end)

  it("refuses a file that lacks a field of every stored row", function()
    loads(csv(1, 3))
    refuses("has the field 'n', but no row of f.csv.*%-%-drop%-fields", csv(1, 3, "id,m"))
    refuses("has the field 'n'", csv(4, 5, "id,m"), "--keep-missing")
    refuses("has the fields 'id', 'n'", csv(1, 3), "--value=n")
    assert.matches("3 changed", loads(csv(1, 3, "id,n,new", "1,2")))
    assert.matches("3 changed", loads(csv(1, 3, "id,m"), "--drop-fields"))
    assert(store:kv("t"):put("k3", '{"id":"k3"}'))
    assert.matches("3 changed", loads(csv(1, 3)))
  end)

  it("accepts JSON in which a field that was false is text", function()
    loads('{"id":"k1","error":false}\n', "--format=json")
    assert.matches("1 changed", loads('{"id":"k1","error":"late"}\n', "--format=json"))
    loads('id,v\nk1,"{""error"":false}"\n', "--value=v", "--drop-fields", "--format=csv")
    assert.matches("1 changed", loads('id,v\nk1,"{""error"":1}"\n', "--value=v"))
  end)

  it("accepts a field that only a late row of the file has", function()
    loads(csv(1, 2))
    assert.matches("2 changed", loads('{"id":"k1"}\n{"id":"k2","n":null}\n', "--format=json"))
  end)

  it("prints its summary after its notices", function()
    of.write(csv(1, 3), "f.csv")
    assert.matches("created .*\nt: 3 added[^\n]*\nstatus 0\n$", shell("", "f.csv", "--key=id"))
  end)

  it("compares in a dry run with a table that has no file yet", function()
    assert(store:topic("t", { cleanup_policy = "compact" }))
    of.write(csv(1, 20000), "f.csv")
    local store_option = "--store=store"
    support.succeeded(scripts.sediment(directory, "produce", "t", "f.csv", "-kid", store_option))
    assert.matches("1 added, 0 changed, 19,999 unchanged, 1 deleted", loads(csv(2, 20001), "-n"))
  end)

  it("keeps its temporary files in $TMPDIR, without a name", function()
    of.write(csv(1, 20000), "f.csv")
    local failure = shell("export TMPDIR=missing;", "f.csv", "--key=id")
    assert.matches("temporary file in missing.*nothing was changed", failure)
    assert.matches("20,000 added", shell("mkdir tmp; export TMPDIR=tmp;", "f.csv", "--key=id"))
    assert.same({}, disk.list(directory .. "/tmp"))
  end)

  it("finishes after a full disk", function()
    loads(csv(1, 300), "--text=n")
    local padded = csv(20, 320, nil, ("x"):rep(100))
    of.write(padded, "f.csv")
    local failure = shell("trap '' XFSZ; ulimit -f 32;", "f.csv", "--key=id")
    assert.matches("run the load again.*status 1", failure)
    loads(padded)
    assert.matches("0 added, 0 changed, 301 unchanged, 0 deleted", loads(padded))
  end)
end)
