-- Runs the recipe that copies a PostgreSQL table, against a server of its own.
local disk = require "disk"
local manual = require "manual"
local scripts = require "scripts"
local support = require "support"

local quote = scripts.quote
local PATH = 'PATH=$PATH:$(ls -d /usr/lib/postgresql/*/bin 2> /dev/null | tail -n 1); '

local function shell(command)
  local output = scripts.shell("{ " .. PATH .. command .. "; } 2>&1 && echo succeeded")
  return output:match "^(.*)succeeded\n$", output
end

describe("the recipe that copies a PostgreSQL table", function()
  if not shell "command -v initdb && command -v psql" then
    pending "needs PostgreSQL"
    return
  end
  local server, directory, recipe

  -- PostgreSQL does not run as root.
  local function as_owner(command)
    local prefix = shell "id -u" == "0\n" and "runuser -u postgres -- " or ""
    return assert(shell("cd / && " .. prefix .. command))
  end

  local function sql(text)
    local command = "PGCLIENTENCODING=UTF8 psql -XAtq -h %s -p 5432 -U postgres -c %s postgres"
    return assert(shell(command:format(server, quote(text))))
  end

  setup(function()
    -- The path of a socket must be short, and the server's user must be able to reach it.
    server = as_owner("mktemp -d /tmp/sediment-pg.XXXXXX"):match "%S+"
    as_owner(("initdb -D %s/data -U postgres -A trust -E UTF8 --locale C -N"):format(server))
    as_owner(("pg_ctl -D %s/data -l %s/log -w -o '-F -h \"\" -p 5432 -k %s' start")
      :format(server, server, server))
    for _, block in ipairs(manual.blocks("docs/recipes.md", "lua")) do
      if block.code:find "^%-%- copy.lua" then recipe = block.code end
    end
  end)
  teardown(function()
    as_owner(("pg_ctl -D %s/data -m immediate -w stop"):format(server))
    scripts.remove(server)
  end)

  before_each(function()
    directory = scripts.directory()
    sql "DROP SCHEMA public CASCADE; CREATE SCHEMA public"
  end)
  after_each(function()
    support.cleanup()
    scripts.remove(directory)
  end)

  local function copy(host, options)
    local address = ("host=%s port=5432 user=postgres dbname=postgres"):format(host or server)
    local code = recipe:gsub("dbname=shop", address)
    code = code:gsub("ON_ERROR_STOP=1 ", "%0" .. (options or ""))
    disk.write(directory .. "/copy.lua", code)
    return scripts.run(directory, "copy.lua")
  end

  -- Returns the table, and how many records were ever written to it.
  local function copied()
    local store = support.open(directory .. "/app")
    return assert(store:kv("users", { format = "json" })), store:topic("users"):latest()
  end

  local function check(count, written)
    assert.same({ "", 0 }, { copy() })
    local users, log_end = copied()
    assert.same({ count, written }, { users:count(), log_end })
    return users
  end

  it("writes only the differences of 100,000 rows", function()
    sql "CREATE TABLE users (id bigint PRIMARY KEY, name text)"
    check(0, 0)
    sql "INSERT INTO users SELECT n, 'user ' || n FROM generate_series(1, 100000) n"
    check(100000, 100000)
    check(100000, 100000)
    sql [[UPDATE users SET name = 'new' WHERE id <= 10; DELETE FROM users WHERE id > 99980;
      INSERT INTO users VALUES (0, 'zero')]]
    assert.equal("new", check(99981, 100031):get("10").name)
    sql "TRUNCATE users"
    check(0, 200012)
  end)

  it("copies NULL, any text and 64-bit ids", function()
    sql [[CREATE TABLE users (id bigint PRIMARY KEY, name text, doc json); INSERT INTO users VALUES
      (9223372036854775806, NULL, NULL), (9223372036854775807, E'a\tb\nok\n"''\\|茶', E'[1,\n2]')]]
    local users = check(2, 2)
    assert.equal(require("cjson").null, users:get("9223372036854775806").name)
    local row = users:get "9223372036854775807"
    assert.same({ 'a\tb\nok\n"\'\\|茶', { 1, 2 } }, { row.name, row.doc })
    assert.equal("9223372036854775807", tostring(row.id))
    check(2, 2)
  end)

  it("copies any text as a key", function()
    sql [[CREATE TABLE users (id text PRIMARY KEY);
      INSERT INTO users VALUES (''), (E'a\tb\n'), ('é|'), (E'ok\n')]]
    for key, row in check(4, 4):pairs() do assert.equal(key, row.id) end
  end)

  it("waits for a refill, also with serializable isolation", function()
    sql "CREATE TABLE users AS SELECT 0 AS id"
    check(1, 1)
    sql "ALTER ROLE postgres SET default_transaction_isolation = serializable"
    finally(function() sql "ALTER ROLE postgres RESET ALL" end)
    -- This transaction commits once the recipe waits for its lock.
    local refill = [[SET statement_timeout = '2min'; TRUNCATE users; INSERT INTO users VALUES (0);
      DO $$ BEGIN
        RAISE NOTICE 'locked';
        WHILE NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted) LOOP
          PERFORM pg_sleep(0.01);
        END LOOP;
      END $$]]
    local command = PATH .. "psql -Xq -h %s -p 5432 -U postgres -c %s postgres 2>&1"
    local writer = assert(io.popen(command:format(server, quote(refill))))
    repeat until assert(writer:read()):find "locked"
    check(1, 1)
    writer:close()
  end)

  it("changes nothing if the query fails", function()
    local function fails(expected, ...)
      local output, status = copy(...)
      assert.matches(expected, output)
      assert.equal(1, status)
      assert.equal(1, (select(2, copied())))
    end
    sql "CREATE TABLE users AS SELECT 0 AS id"
    check(1, 1)
    fails("connection", directory)
    sql "DROP TABLE users"
    fails "does not exist"
    sql "CREATE VIEW users AS SELECT n AS id, 1 / (5000 - n) AS x FROM generate_series(1, 9000) n"
    fails "division by zero"
    -- With this variable, psql has printed rows by the time the query fails.
    fails("division by zero", nil, "-v FETCH_COUNT=100 ")
  end)
end)
