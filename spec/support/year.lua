-- An application that uses every long-lived feature at its defaults, with constant live data, and
-- what it costs the process and the disk.
local Dict = require "resty.sediment.dict"
local sediment = require "sediment"
local support = require "support"

local year = { DAY = 86400000 }

local App = {}
App.__index = App

local VALUE, KEYS = ("v"):rep(100), 50
local MAIL_OPTIONS = { { delay = "3d" }, { ttl = "1h" }, [4] = { ttl = "1000d" } }
local MIRRORED = { "users", "sessions", "visits" }

local function count(total) return (total or 0) + 1 end

local function counting_job()
  local totals, window
  return {
    group = "counter", topics = { "visits", minutes = { retention_ms = "7d" } },
    from = { "visits" }, exactly_once = true, checkpoint = false,
    init = function(_, store)
      local minutes = assert(store:topic "minutes")
      totals = assert(store:kv "totals")
      window = assert(store:window("open-minutes", {
        size_ms = "1m", grace_ms = 0,
        on_close = function(key, total) assert(minutes:append(key, tostring(total))) end,
      }))
    end,
    on_record = function(record)
      assert(totals:incr(record.key, 1, { init = 0 }))
      window:add(record.key, record, count)
    end,
  }
end

local function checkpointed_job()
  return {
    group = "latest", topics = { "visits" }, checkpoint = true,
    on_record = function(record, state) state[record.key] = record.offset end,
  }
end

function App:open()
  local options = { background = false, clock = function() return support.now end }
  local store = assert(sediment.open(self.path, options))
  self.store, self.replica = store, assert(sediment.open(self.replica_path, options))
  self.users, self.sessions = assert(store:kv "users"), assert(store:kv "sessions")
  self.dict = assert(Dict.new(store, "limits"))
  self.visits = assert(store:topic("visits", { retention_ms = "7d" }))
  self.mail = assert(store:topic("mail", { retention_ms = "7d" }))
  self.queue = assert(store:queue("mail", { group = "senders" }))
  self.workers = { assert(store:job(counting_job())), assert(store:job(checkpointed_job())) }
  for _, name in ipairs(MIRRORED) do
    self.workers[#self.workers + 1] =
      assert(sediment.mirror { source = store, target = self.replica, topic = name, linger_ms = 0 })
  end
end

function App:close()
  for _, worker in ipairs(self.workers) do worker:close() end
  assert(self.queue:close())
  assert(self.store:close())
  assert(self.replica:close())
end

-- Half of the keys are overwritten. The others are new each time, and expire or are deleted.
function App:write(n)
  local fixed, fresh = ("key-%02d"):format(n % KEYS), ("new-%09d"):format(n)
  assert(self.users:put(fixed, VALUE))
  assert(self.users:put(fresh, VALUE))
  if n > KEYS then assert(self.users:delete(("new-%09d"):format(n - KEYS))) end
  assert(self.sessions:put(fixed, VALUE, { ttl = "30d" }))
  assert(self.sessions:put(fresh, VALUE, { ttl = "30m" }))
  assert(self.users:entry(fixed) and self.sessions:get(fresh))
  assert(self.dict:incr(fixed, 1, 0))
  assert(self.dict:set(fresh, VALUE, 60))
  assert(self.visits:append(fixed, VALUE))
  local kind = n % 10
  local value = n % 50 == 0 and "reject" or kind == 3 and "retry" or VALUE
  assert(self.mail:append(fresh, value, MAIL_OPTIONS[kind]))
end

function App:send_mail()
  local queue = self.queue
  while true do
    local task, message = queue:take()
    if not task then return assert(not message, message) end
    local value = task.records[1].value
    if value == "reject" then
      assert(queue:reject(task, "no such address"))
    elseif value == "retry" and task.attempt < 3 then
      assert(queue:retry(task))
    else
      assert(queue:ack(task))
    end
  end
end

--- Dead letters stay until an operator deletes them.
function App:delete_dead_letters()
  local letters = assert(self.store:topic "mail.senders.dead")
  assert(letters:delete_records(letters:latest()))
end

--- Writes `rounds` records of each kind, processes them, and runs maintenance `ms` later.
---@param rounds integer
---@param ms integer
function App:step(rounds, ms)
  for _ = 1, rounds do
    self.written = self.written + 1
    self:write(self.written)
  end
  self:send_mail()
  for _, worker in ipairs(self.workers) do assert(worker:wait()) end
  support.now = support.now + ms
  for _, store in ipairs { self.store, self.replica } do
    local report = assert(store:maintain())
    assert(report.failed == 0, report.reason)
  end
end

---@return table app
function year.start()
  local app = setmetatable({ path = support.path(), written = 0 }, App)
  app.replica_path = app.path .. "-replica"
  app:open()
  return app
end

local function each_line(command, f)
  local pipe = assert(io.popen(command))
  for line in pipe:lines() do f(line) end
  pipe:close()
end

--- Allocated bytes and files, by entry of the store's directory and under "*" in all.
---@param path string
---@return table<string, integer> bytes, table<string, integer> files
function year.disk_use(path)
  local bytes, files = {}, {}
  each_line("find '" .. path .. "' -printf '%b %P\\n'", function(line)
    local blocks, entry = line:match "^(%d+) ([^/]*)"
    for _, name in ipairs { entry, "*" } do
      bytes[name], files[name] = (bytes[name] or 0) + 512 * blocks, count(files[name])
    end
  end)
  return bytes, files
end

local function read(path)
  local file = assert(io.open(path))
  local text = file:read "*a"
  file:close()
  return text
end

--- What the process holds now.
---@return table<string, number>
function year.held()
  collectgarbage()
  collectgarbage()
  local held = { heap = collectgarbage "count" * 1024, descriptors = 0 }
  held.mappings = select(2, read("/proc/self/maps"):gsub(" rw%-s ", ""))
  each_line("ls /proc/" .. read("/proc/self/stat"):match "%d+" .. "/fd", function()
    held.descriptors = held.descriptors + 1
  end)
  held.resident = 1024 * read("/proc/self/status"):match "RssAnon:%s*(%d+)"
  return held
end

--- The bytes and system calls of this thread's reads and writes so far.
---@return table<string, number>
function year.work()
  local work = {}
  for name, value in read("/proc/thread-self/io"):gmatch "(%w+): (%d+)" do
    if name:find "char$" or name:find "^sysc" then work[name] = tonumber(value) end
  end
  return work
end

return year
