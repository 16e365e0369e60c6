-- An attempt of store:transaction on a local store. The C module buffers its reads and writes.
local Scheduler = require "sediment.scheduler"
local Snapshot = require "sediment.table.shared.snapshot"
local calls = require "sediment.local.transaction_calls"
local check = require "sediment.base.check"
local claims = require "sediment.consumer.claims"
local core = require "sediment.core"
local partitioner = require "sediment.base.partitioner"
local read_set = require "sediment.local.read_set"
local steps = require "sediment.table.shared.steps"
local transaction = require "sediment.transaction"
local waits = require "sediment.local.waits"
local write = require "sediment.table.write"

local Attempt = {}
Attempt.__index = Attempt

local DONE, CONFLICT, FLUSH = 0, 1, 3 -- sdm_commit_status
local EAGER_TRIES, LONGEST_PAUSE_MS, STOPPING_MS = 3, 20, 1000
local UNDURABLE = "the transaction was committed, but may not be on the disk: "

local NONE = {}
local lives = setmetatable({}, { __mode = "kv" }) -- core.life of each store
local c_add = core.transaction_add

local function reject(method, what)
  error(("bad argument #1 to '%s' (%s of this store expected)"):format(method, what), 5)
end

-- A run that only reads one snapshot takes effect at its instant, so it has nothing to check.
-- `snapshot` is true until the first read takes one.
local function drop_snapshot(self)
  local snapshot = self.snapshot ---@type any
  if snapshot ~= true then snapshot:close() end
  self.snapshot = false
end

local function stop_reading_only(self)
  if self.snapshot then drop_snapshot(self) end
  self.reads, self.is_exact = false, false
end

local function add(self, method, topic, key, value, options, p)
  if self.reads then stop_reading_only(self) end
  self.has_writes = true
  if type(value) == "number" and value % 1 == 0 and value ~= 0 and math.abs(value) < 2 ^ 31 then
    value = ("%d"):format(value)
  end
  if options == nil and type(key) == "string" and type(value) == "string" then
    return calls.add(self.buffer, topic, key, value, p)
  end
  local ok, done, message, code =
    pcall(c_add, topic, key, value, options, self.buffer, p, options and options.timestamp)
  if not ok then check.raise_to(3, method, nil, done) end
  return done, message, code
end

-- ---- tables ----

local function check_table(self, method, state)
  if self.tables[state] == nil then
    if not calls.owns(self.buffer, state.topic) then reject(method, "a table") end
    self.tables[state], self[#self + 1] = false, state
  end
end

-- The table is updated before its first read. The commit checks the log from there on.
local function start_reading(self, state)
  local is_plain = state.map and state.source == state.map and state.writable and not state.feed
  local partitions = is_plain and not self.snapshot and calls.start(self.buffer, state.map)
  if partitions then
    self.tables[state], state.partitions = state.topic, partitions
    return true
  end
  local since, message, code = write.read_positions(state)
  if not since then return nil, message, code end
  self.tables[state] = state.topic
  if self.snapshot == true then
    self.snapshot = Snapshot.of(state) or false
  elseif self.snapshot then
    drop_snapshot(self)
  end
  return self.buffer:read_from(state.topic, since)
end

local function read(self, state, key, except)
  if self.tables[state] ~= state.topic then
    local done, message, code = start_reading(self, state)
    if not done then return nil, message, code end
  end
  return calls.read(self.buffer, state.topic, key, except)
end

local function value_of(self, state, key, text, deadline)
  if not text or deadline and deadline <= core.now(self.store) then return nil end
  if state.decode then return (state.decode(text, key, 0, -1)) end
  return text
end

-- Returns the key's version from read_set.lua, if any, and notes the key for the next run.
local function recall(self, state, key)
  self.reads[state] = self.reads[state] or {}
  self.reads[state][key] = true
  local version = self.versions and self.versions[state] and self.versions[state][key]
  self.is_exact = self.is_exact and version ~= nil
  return version
end

-- The caller may change a decoded value and then abort, so it gets one that nobody else has.
function Attempt:get(state, key)
  check_table(self, "get", state)
  if state.time or state.prefix and key:sub(1, #state.prefix) ~= state.prefix then
    return true, state:get(key)
  end
  local is_own, text, deadline = read(self, state, key)
  if is_own == nil then return nil, text, deadline end
  if is_own then return true, value_of(self, state, key, text, deadline) end
  local version = self.reads and recall(self, state, key)
  if version then return true, value_of(self, state, key, version.text, version.deadline) end
  local snapshot = self.snapshot ---@type any
  if snapshot then
    local is_read, value = snapshot:get(key)
    if is_read then return true, value end
    drop_snapshot(self)
  end
  if not state.decode then return true, state:get(key) end
  local value = state.find(state, key, true)
  if not state.map then state.before_write(state, key) end
  return true, value
end

local function check_condition(self, method, state, key, options)
  local expected, partition = write.condition_of(method, options, 4)
  local is_own, text, code = read(self, state, key)
  if is_own == nil then return nil, text, code end
  local failure
  if not is_own then
    failure = write.conflict(state, key, expected, partition)
  elseif text or expected then
    failure = "the transaction has already written the key of this condition"
  end
  if failure then return nil, failure, "conflict" end
  return true
end

-- As for a plain put: where the key is, and wherever another record of it would still win. That
-- depends only on the other partitions, so blind writes of one key do not conflict.
local function write_everywhere(self, method, state, key, text, options)
  if self.tables[state] ~= state.topic then
    local done, message, code = start_reading(self, state)
    if not done then return nil, message, code end
  end
  local holder, is_extended = state.locate(state, key)
  local p = holder or partitioner.partition(core.partitioner(state.topic), key, state.partitions)
  local is_own, message, code = calls.read(self.buffer, state.topic, key, p)
  if is_own == nil then return nil, message, code end
  local is_dated = options and options.timestamp
  if is_extended or is_dated then
    for _, rival in ipairs(write.rivals(state, key, text, is_dated, p)) do
      local done, why, its_code = add(self, method, state.topic, key, text, options, rival)
      if not done then return nil, why, its_code end
    end
  end
  return add(self, method, state.topic, key, text, options, holder)
end

function Attempt:write(state, key, text, options)
  local method = text == nil and "delete" or "put"
  check_table(self, method, state)
  local message, code = state.before_write(state, key)
  if message then return nil, message, code end
  if options and (options.if_offset ~= nil or options.if_partition ~= nil) then
    local done
    done, message, code = check_condition(self, method, state, key, options)
    if not done then return nil, message, code end
    options = check.copy_with(options, "if_offset")
    options.if_partition = nil
  end
  if state.partitions > 1 or not self.tables[state] and state.topic:partitions() ~= 1 then
    return write_everywhere(self, method, state, key, text, options)
  end
  return add(self, method, state.topic, key, text, options)
end

-- ---- topics and consumers ----

local function plain_topic(self, topic)
  local class = type(topic) == "table" and getmetatable(topic)
  if type(class) == "table" and class.__name == "sediment.topic" then
    local count, message, code = topic:partitions() -- That opens a handle from before a fork.
    if not count then return nil, message, code end
    topic = topic.plain
  end
  if not calls.owns(self.buffer, topic) then reject("append", "a topic") end
  return topic
end

function Attempt:append(topic, key, value, options)
  local plain, message, code = plain_topic(self, topic)
  if not plain then return nil, message, code end
  return add(self, "append", plain, key, value, options)
end

function Attempt:appender(topic)
  local plain = plain_topic(self, topic)
  return plain and function(key, value) return add(self, "append", plain, key, value) end
end

function Attempt:append_span(topic, p, records, first, last)
  stop_reading_only(self)
  self.has_writes = true
  return self.buffer:add_span(topic, p, records, first, last)
end

local function check_consumer(self, backend)
  if backend.life ~= self.life then reject("commit_offsets", "a consumer") end
end

function Attempt:commit_offsets(backend, list)
  stop_reading_only(self)
  check_consumer(self, backend)
  local numbered, message, code = backend:prepare_commit(list)
  if not numbered then return nil, message, code end
  if not numbered[1] then return true end
  self.offsets = self.offsets or {}
  for _, other in ipairs(self.offsets) do
    if other.backend ~= backend and other.backend.group == backend.group then
      error("commit_offsets: the transaction already has another member of this group", 3)
    end
  end
  table.insert(self.offsets, { backend = backend, list = numbered })
  return backend.commits:put(numbered, function(topic, key, value, p)
    return c_add(topic, key, value, nil, self.buffer, p)
  end)
end

function Attempt:note_poll(backend, share, position)
  self.polled = self.polled or {}
  self.polled[share] = self.polled[share] or { backend = backend, position = position }
end

-- ---- committing ----

-- It holds the lock of each group, so that no partition is reassigned during the commit.
local function commit_if_owned(self, groups, i, now)
  local group = groups[i]
  if not group then return self.buffer:commit(now) end
  if group.backend.closed then error("use after close: the consumer is closed", 0) end
  return group.backend.member:while_owned(group.list, function()
    return commit_if_owned(self, groups, i + 1, now)
  end)
end

-- One entry for each group, in the order of their locks.
local function groups_of(offsets)
  local groups, by_backend = {}, {}
  for _, entry in ipairs(offsets) do
    local group = by_backend[entry.backend] or { backend = entry.backend, list = {} }
    if not by_backend[entry.backend] then table.insert(groups, group) end
    by_backend[entry.backend] = group
    for _, commit in ipairs(entry.list) do table.insert(group.list, commit) end
  end
  table.sort(groups, function(a, b) return a.backend.group < b.backend.group end)
  return groups
end

local function pause(scheduler, tries)
  local ms = math.min(tries - EAGER_TRIES, LONGEST_PAUSE_MS)
  if scheduler:can_yield() then return scheduler:sleep(ms) end
  core.sleep_ms(ms / 10)
end

local function try_commit(self, groups)
  if self.is_released then return CONFLICT end
  if not groups then return calls.commit(self.buffer, self.store) end
  return commit_if_owned(self, groups, 1, core.now(self.store))
end

local function is_decided(status) return status == nil or status == DONE or status == CONFLICT end

-- The usual commit enters no loop, so LuaJIT compiles it into its caller's trace.
local function decide(self)
  local groups, tries, stopped_ms = self.offsets and groups_of(self.offsets), 0, nil
  local status, message, code = try_commit(self, groups)
  if is_decided(status) then return status, message, code end
  repeat
    local scheduler = Scheduler.of(self.life)
    if status == FLUSH then
      status, message, code = waits.flush_journal(self.store)
      if not status then return nil, message, code end
    else
      tries = tries + 1
      if tries > EAGER_TRIES then pause(scheduler, tries) end
      stopped_ms = scheduler:stopping() and (stopped_ms or core.monotonic_ms()) or nil
      if stopped_ms and core.monotonic_ms() - stopped_ms > STOPPING_MS then
        return nil, "a suspended process holds a lock that the transaction needs", "busy"
      end
    end
    if self.life.closed then return nil, "the store was closed during the transaction", "closed" end
    status, message, code = try_commit(self, groups)
  until is_decided(status)
  return status, message, code
end

-- Returns why the table does not show the commit, or nil.
local function update_table(self, state)
  if state.closed or state.life.closed or self.life.closed then return nil end
  local map = state.source == state.map and state.map
  local status = calls.apply(self.buffer, state.topic, map)
  if status == false or status == steps.DONE and not state.feed then return nil end
  local ok, changes, message, code = pcall(state.read_on, state)
  if not ok then return tostring(changes) end
  return not (changes or state.closed or code == "resync") and message or nil
end

-- Without a commit, the journal does not know what was read.
local function flush_reads(self)
  for _, state in ipairs(self) do
    for p = 0, state.partitions - 1 do
      local done, message, code = waits.flush(state.topic, p)
      if not done and code ~= "readonly" then return nil, message, code end
    end
  end
  return true
end

local function make_durable(self, sync, is_flush_due)
  local done, message, code = true, nil, nil ---@type any, any, any
  if is_flush_due then done, message, code = self.buffer:flush_due() end
  if done and sync and not (self.has_writes or self.offsets) then
    done, message, code = flush_reads(self)
  elseif done and sync and Scheduler.of(self.life):can_yield() then
    done, message, code = waits.flush_journal(self.store)
  elseif done and sync then
    done, message, code = self.buffer:sync()
  end
  if done then return true end
  return nil, UNDURABLE .. message, code == "disk_full" and code or "io", "committed"
end

function Attempt:commit(sync)
  local status, is_flush_due, code = DONE, nil, nil ---@type integer?, any, string?
  if self.is_released or not (self.snapshot or self.is_exact) then
    status, is_flush_due, code = decide(self)
  end
  if status == CONFLICT then return false end
  if not status then return nil, is_flush_due, code end
  self.is_committed = true
  for _, entry in ipairs(self.offsets or NONE) do entry.backend:note_commit(entry.list) end
  local done, message, outcome = true, nil, nil ---@type any, any, any
  if sync or is_flush_due then
    done, message, code, outcome = make_durable(self, sync, is_flush_due)
  end
  local state = self[1]
  local problem = state and update_table(self, state)
  for i = 2, #self do
    local other = update_table(self, self[i])
    if other then state, problem = self[i], other end
  end
  if done and problem then return transaction.lagging(state, problem) end
  return done, message, code, outcome
end

function Attempt:is_stale()
  if self.is_released then return true end
  return not (self.snapshot or self.is_exact or self.life.closed) and self.buffer:is_stale() == 1
end

function Attempt:release()
  for share, poll in pairs(self.polled or NONE) do
    local backend = poll.backend
    local is_open = not (backend.closed or self.life.closed)
    if is_open and not self.is_committed then backend:take_back(share, poll.position) end
    backend.claim = nil
  end
  self.polled, self.is_released = false, not self.is_committed
end

-- The next transaction reuses the attempt, since collecting it would cost a quarter of the time.
function Attempt:close(is_in_use)
  calls.clear(self.buffer)
  if self.snapshot then drop_snapshot(self) end
  claims.leave(self.life, self)
  if self.polled then self:release() end
  if is_in_use then
    self.buffer = false ---@type any
    return
  end
  if self[2] then
    for i = #self, 2, -1 do self.tables[self[i]], self[i] = nil, nil end
  end
  if self[1] then self.tables[self[1]], self[1] = nil, nil end
  self.is_released, self.is_committed, self.offsets = false, false, false
  self.has_writes, self.reads, self.versions, self.is_exact = false, false, false, false
  self.life.spare_attempt = self
end

---@param store any
---@return any, string?, string?
local function begin(store)
  local life = lives[store]
  if not life or life.closed then
    check.store(store, "transaction")
    life = core.life(store)
    lives[store] = life
  end
  local spare = life.spare_attempt
  life.spare_attempt = false
  if spare then return spare end
  local buffer, message, code = core.transaction_buffer(store)
  if not buffer then return nil, message, code end
  local attempt = setmetatable({
    store = store, life = life, buffer = buffer, thread = false, is_committed = false,
    request = false, request_of = false, is_released = false, -- consumer/claims.lua
    offsets = false, polled = false, has_writes = false, snapshot = false,
    reads = false, versions = false, is_exact = false, -- read_set.lua
    tables = {}, -- They are also in the attempt's array part, in the order of their first use.
  }, Attempt)
  return attempt --[[@as sediment.transaction.attempt]]
end

-- For a function that may run again: it pauses if earlier runs keep conflicting, and lets consumers
-- find the attempt of their coroutine.
local function begin_run(store, conflicts, reads)
  if conflicts > EAGER_TRIES then pause(Scheduler.of(core.life(store)), conflicts) end
  local attempt, message, code = begin(store)
  if not attempt then return nil, message, code end
  claims.enter(attempt.life, attempt, attempt.life.scheduler)
  if conflicts > 0 then
    -- Each kind of snapshot covers a case that the other does not, so they take turns.
    attempt.versions = conflicts % 2 == 0 and reads and read_set.take(attempt.buffer, reads)
    attempt.reads, attempt.is_exact = {}, attempt.versions and true or false
    attempt.snapshot = not attempt.versions
  end
  return attempt
end

return transaction.method(begin_run)
