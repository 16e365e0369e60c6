-- The queues that bench/queue/init.lua compares. None syncs a commit.
local sediment = require "sediment"

local systems = {}

local BODY, LEASE_MS = ("m"):rep(100), 300000

---@class bench.queue
---@field put fun(delay?: string)
---@field work fun(max: integer): integer takes and acknowledges, and returns how many messages
---@field close fun()
---@field pid? integer of its server

---@param directory string
---@return bench.queue
function systems.sediment(directory)
  local store = assert(sediment.open(directory .. "/store"))
  local topic = assert(store:topic("work", {}))
  local queue, options = assert(store:queue("work", { group = "g", lease_ms = LEASE_MS })), {}
  return {
    put = function(delay) assert(topic:append(nil, BODY, delay and { delay = delay })) end,
    work = function(max)
      options.max = max
      local task, message = queue:take(options)
      assert(not message, message)
      return task and assert(queue:ack(task)) and #task.records or 0
    end,
    close = function() assert(store:close()) end,
  }
end

local SQLITE_API = [[
int sqlite3_open_v2(const char *path, void **db, int flags, const char *vfs);
int sqlite3_close_v2(void *db);
int sqlite3_busy_timeout(void *db, int ms);
int sqlite3_exec(void *db, const char *sql, void *callback, void *argument, char **message);
int sqlite3_prepare_v2(void *db, const char *sql, int size, void **statement, const char **tail);
int sqlite3_bind_blob(void *statement, int i, const char *bytes, int size, void *destructor);
int sqlite3_bind_int64(void *statement, int i, int64_t value);
double sqlite3_column_double(void *statement, int i);
const char *sqlite3_column_blob(void *statement, int i);
int sqlite3_column_bytes(void *statement, int i);
int sqlite3_step(void *statement);
int sqlite3_reset(void *statement);
int sqlite3_finalize(void *statement);
]]

local READWRITE_CREATE_NOMUTEX, ROW, DONE = 0x8006, 100, 101
local SETUP = [[
PRAGMA locking_mode = %s; PRAGMA journal_mode = WAL; PRAGMA synchronous = %s;
PRAGMA cache_size = -65536; PRAGMA mmap_size = 1073741824; PRAGMA temp_store = MEMORY;
PRAGMA wal_autocheckpoint = 10000;
CREATE TABLE IF NOT EXISTS tasks (due, id, attempts, body, PRIMARY KEY (due, id)) WITHOUT ROWID;]]
local STATEMENTS = {
  begin = "BEGIN IMMEDIATE", commit = "COMMIT", put = "INSERT INTO tasks VALUES (?, ?, 0, ?)",
  find = "SELECT due, id, body FROM tasks WHERE due <= ? ORDER BY due LIMIT ?",
  lease = "UPDATE tasks SET due = ?3, attempts = attempts + 1 WHERE due = ?1 AND id = ?2",
  ack = "DELETE FROM tasks WHERE due = ? AND id = ?",
}

--- One transaction acknowledges a task and leases the next.
---@param directory string
---@param alone? boolean no other process opens the database
---@param synchronous? string with NORMAL, only checkpoints sync
---@return bench.queue
function systems.sqlite(directory, alone, synchronous)
  local ffi = require "ffi" ---@type any
  ffi.cdef(SQLITE_API)
  local C, out, sql = ffi.load "libsqlite3.so.0", ffi.new "void *[1]", {}
  assert(C.sqlite3_open_v2(directory .. "/db", out, READWRITE_CREATE_NOMUTEX, nil) == 0)
  local db = out[0]
  C.sqlite3_busy_timeout(db, 60000)
  local setup = SETUP:format(alone and "EXCLUSIVE" or "NORMAL", synchronous or "OFF")
  assert(C.sqlite3_exec(db, setup, nil, nil, nil) == 0)
  for name, text in pairs(STATEMENTS) do
    assert(C.sqlite3_prepare_v2(db, text, -1, out, nil) == 0)
    sql[name] = out[0]
  end
  local function bind(statement, first, second)
    if first then C.sqlite3_bind_int64(statement, 1, first) end
    if second then C.sqlite3_bind_int64(statement, 2, second) end
  end
  local function run(statement, first, second)
    bind(statement, first, second)
    assert(C.sqlite3_step(statement) == DONE)
    C.sqlite3_reset(statement)
  end
  local tasks, deadline, last_id = {}, nil, 0
  local function work(max)
    local now, find = sediment.now(), sql.find
    run(sql.begin)
    for _, task in ipairs(tasks) do run(sql.ack, deadline, task[2]) end
    tasks, deadline = {}, now + LEASE_MS
    bind(find, now, max)
    while C.sqlite3_step(find) == ROW do
      local body = ffi.string(C.sqlite3_column_blob(find, 2), C.sqlite3_column_bytes(find, 2))
      local due, id = C.sqlite3_column_double(find, 0), C.sqlite3_column_double(find, 1)
      tasks[#tasks + 1] = { due, id, body }
    end
    C.sqlite3_reset(find)
    C.sqlite3_bind_int64(sql.lease, 3, deadline)
    for _, task in ipairs(tasks) do run(sql.lease, task[1], task[2]) end
    run(sql.commit)
    return #tasks
  end
  C.sqlite3_bind_blob(sql.put, 3, BODY, #BODY, nil)
  return {
    put = function()
      last_id = last_id + 1
      run(sql.put, sediment.now(), last_id)
    end,
    work = work,
    close = function()
      for _, statement in pairs(sql) do C.sqlite3_finalize(statement) end
      C.sqlite3_close_v2(db)
    end,
  }
end

function systems.sqlite_normal(directory, alone)
  return systems.sqlite(directory, alone, "NORMAL")
end

-- Starts a server in the directory, where it must listen on the Unix socket "socket". Returns the
-- connection, a function that sends a line, and the start of a bench.queue.
local function serve(directory, command)
  local script = ("cd %s || exit; %s > log 2>&1 & echo $!"):format(directory, command)
  local pid = assert(io.popen(script)):read "*n"
  local queue = { pid = pid, close = function() os.execute("kill -KILL " .. pid) end }
  local client
  local function send(line) assert(client:send(line .. "\r\n")) end
  for _ = 1, 500 do
    client = require("socket.unix").stream() -- A failed connect closes it.
    if client:connect(directory .. "/socket") then return client, send, queue end
    require("socket").sleep(0.01)
  end
  queue.close()
  error("the server did not start: " .. assert(io.open(directory .. "/log")):read "*a")
end

local REDIS = "redis-server --port 0 --unixsocket socket --save '' --appendonly %s "
  .. "--appendfsync no --auto-aof-rewrite-percentage 0 --slowlog-log-slower-than -1"

--- It sends each acknowledgement with the next take.
---@param directory string
---@param has_no_log? boolean
---@return bench.queue
function systems.redis(directory, _, has_no_log)
  local client, send, queue = serve(directory, REDIS:format(has_no_log and "no" or "yes"))
  local function receive()
    local kind, rest = assert(client:receive()):match "^(.)(.*)"
    assert(kind ~= "-", rest)
    if kind == "$" then return client:receive(rest + 2):sub(1, -3) end
    local list = {}
    for i = 1, kind == "*" and tonumber(rest) or 0 do list[i] = receive() end
    return list
  end
  local function call(line) return receive(send(line)) end
  call "XGROUP CREATE work g 0 MKSTREAM"
  function queue.put() call("XADD work * body " .. BODY) end
  local unsent_ack
  function queue.work(max)
    local take = "XREADGROUP GROUP g w COUNT " .. max .. " STREAMS work >"
    if unsent_ack then call(unsent_ack .. "\r\n" .. take) else send(take) end
    local ids, stream = {}, receive()[1]
    for i, entry in ipairs(stream and stream[2] or {}) do ids[i] = entry[1] end
    unsent_ack = ids[1] and "XACK work g " .. table.concat(ids, " ")
    return #ids
  end
  return queue
end

function systems.redis_fastest(directory) return systems.redis(directory, true, true) end

---@param directory string
---@return bench.queue
function systems.beanstalkd(directory)
  local client, send, queue = serve(directory, "beanstalkd -l unix:socket -F -b .")
  local function call(line)
    send(line)
    return assert(client:receive())
  end
  function queue.put() call(("put 0 0 %d %d\r\n%s"):format(LEASE_MS / 1000, #BODY, BODY)) end
  function queue.work()
    local id = call("reserve-with-timeout 0"):match "^RESERVED (%d+)"
    return id and client:receive(#BODY + 2) and call("delete " .. id) == "DELETED" and 1 or 0
  end
  return queue
end

return systems
