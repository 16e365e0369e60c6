-- Where records come from: topics of a store, with or without a group, or one partition's folder. Both have the same methods, which answer
-- nil, message, code when they fail:
--
--   read(max, timeout_ms)   replaces the contents of the field `buffer`, a record buffer. Returns a list of spans of it,
--                           { topic =, partition =, first =, last = }, which is empty when there are no records
--   seek(from)              "earliest", "latest", an offset or { time = ms }, of all its partitions; of a group it is committed
--   commit([handled])       all that was read, or { topic = { [p] = offset } }; true without a group
--   seek_partition(topic, p, offset), pause(topic, p, paused), resume_all()
--   positions()             { topic = { [p] = the next offset } }
--   moved()                 { { topic =, partition =, offset = } }: at least the positions that differ from their commits
--   committed(topic, p)     the group's offset, if any
--   lag()                   how many offsets are ahead
--   note_end()              where the logs end now
--   end_at(topic, p, to)    replaces one of those ends
--   log(topic, p)           the topic or standalone partition, and the partition's number there
--   is_done()               whether it has read up to there
--   close()
local check = require "sediment.base.check"
local core = require "sediment.core"
local Share = require "sediment.local.share"

local source = {}

local function outside(topic, p, from, start, log_end)
  local message = "%s-%d: offset %.0f is out of range; the log spans %.0f to %.0f"
  return nil, message:format(topic, p, from, start, log_end), "offset_out_of_range"
end

-- --------------------------------------------------------------------------------------------------------------------------- of a store

local Stored = {}
Stored.__index = Stored

-- Calls f(topic's name, partition) for each that is this consumer's, until one fails.
local function each(self, f)
  local held, message, code = self.consumer:assignment()
  if not held then return nil, message, code end
  for name, partitions in pairs(held) do
    for _, p in ipairs(self.only or partitions) do
      local done
      done, message, code = f(name, p)
      if not done then return nil, message, code end
    end
  end
  return true
end

local QUIET_MS = 5000
local ENDED = {}                          -- by a signal
local WAITS = "group '%s' is waiting for its members; a killed member is removed after its session.timeout.ms, 45 s by default"

-- Opens a consumer. On a cluster a group waits for a member that was killed until its session is over; the host is notified. What waits
-- runs Lua now and then, where a hook sees signals.
local function join(store, options, host)
  if not (host and host.catches_signals) then return store:consumer(options) end
  local began, told = core.monotonic_ms(), not options.group
  local function look()
    if host.should_stop() then
      debug.sethook()
      error(ENDED, 0)
    end
    if told or core.monotonic_ms() < began + QUIET_MS then return end
    told = true
    host.notify(WAITS:format(options.group))
  end
  debug.sethook(look, "", 10)
  local ok, consumer, message, code = pcall(store.consumer, store, options)
  debug.sethook()
  if not ok and consumer == ENDED then return nil, "ended by a signal", "signal" end
  if not ok then error(consumer, 0) end
  return consumer, message, code
end

--- Of topics of a store; `options` are those of store:consumer. A job's `host` can end the wait for a group.
function source.of_store(store, options, host)
  local self = setmetatable({ topics = {}, ends = {}, unfinished = {}, buffer = core.buffer(), group = options.group }, Stored)
  self.is_local = check.is_local_store(store)
  local message, code
  for _, name in ipairs(options.topics) do
    self.topics[name], message, code = store:topic(name)
    if not self.topics[name] then return nil, message, code end
  end
  self.consumer, message, code = join(store, options, host)
  if not self.consumer then return nil, message, code end
  self.consumer.backend:read_into(self.buffer)
  return self
end

function Stored:read(max, timeout_ms)
  self.buffer:clear()
  local spans, message, code = self.consumer:poll { max = max, timeout_ms = timeout_ms }
  if not spans then self.buffer:clear() end -- The consumer has taken those records back.
  return spans, message, code
end

function Stored:seek(from)
  local done, message, code = each(self, function(name, p)
    if type(from) == "number" then
      local start, log_end = self.topics[name]:earliest(p), self.topics[name]:latest(p)
      if start and log_end and (from < start or from > log_end) then return outside(name, p, from, start, log_end) end
    end
    return self.consumer:seek(name, p, from)
  end)
  if done then done, message, code = self:commit() end
  return done, message, code
end

function Stored:seek_partition(name, p, offset) return self.consumer:seek(name, p, offset) end

function Stored:pause(name, p, paused)
  self.paused = self.paused or paused
  return self.consumer[paused and "pause" or "resume"](self.consumer, name, p)
end

function Stored:resume_all()
  self.paused = false
  return each(self, function(name, p) return self.consumer:resume(name, p) end)
end

function Stored:positions()
  local positions = {}
  local done, message, code = each(self, function(name, p)
    local offset, why, what = self.consumer:position(name, p)
    positions[name] = positions[name] or {}
    positions[name][p] = offset
    return offset, why, what
  end)
  return done and positions, message, code
end

local function listed(self)
  local list = {}
  for name, partitions in pairs(self:positions() or {}) do
    for p, offset in pairs(partitions) do list[#list + 1] = { topic = name, partition = p, offset = offset } end
  end
  return list
end

function Stored:moved() return self.group and self.consumer.backend:moved() or listed(self) end
function Stored:committed(name, p) return (self.consumer:committed(name, p)) end

-- Those of { topic = { [p] = offset } } that are this consumer's.
local function own(handled, held)
  local mine = {}
  for name, partitions in pairs(held) do
    for _, p in ipairs(partitions) do
      local offset = handled[name] and handled[name][p]
      if offset then
        mine[name] = mine[name] or {}
        mine[name][p] = offset
      end
    end
  end
  return mine
end

-- A partition that went to another member meanwhile is read again by that one, from the last commit; what is left is committed without it.
-- A consumer that only commits does not know of added partitions until it refreshes its assignment.
function Stored:commit(handled)
  if not self.group then return true end
  local done, message, code = self.consumer:commit(handled)
  if code ~= "fenced" and code ~= "unknown_partition" then return done, message, code end
  local held
  held, message, code = self.consumer:assignment()
  if not held then return nil, message, code end
  done, message, code = self.consumer:commit(handled and own(handled, held))
  return done or code == "fenced" or nil, message, code
end

function Stored:lag()
  local lag, message, code = self.consumer:lag()
  if not lag then return nil, message, code end
  return lag.total
end

function Stored:note_end()
  for name, topic in pairs(self.topics) do
    local count, message, code = topic:partitions()
    if not count then return nil, message, code end
    self.ends[name] = {}
    for p = 0, count - 1 do
      self.ends[name][p], message, code = topic:latest(p)
      if not self.ends[name][p] then return nil, message, code end
    end
  end
  return true
end

function Stored:end_at(name, p, to) self.ends[name][p] = to end

--- Whether a key of the topic can have records in several partitions; nil if that is unknown.
---@param name string
---@return boolean?
function Stored:has_grown(name)
  if self.is_local then return select(2, core.next_partition(self.topics[name])) == true end
end

function Stored:log(name, p) return self.topics[name], p end

-- Partitions that came later, and those that are now another member's, are not waited for.
local function is_finished(self, name, p)
  local position, message, code = self.consumer:position(name, p)
  if not position and code ~= "fenced" then return nil, message, code end
  return not position or position >= (self.ends[name][p] or 0)
end

-- Usually checks one partition. When all that were unfinished have finished, it checks the current assignment again.
function Stored:is_done()
  local unfinished = self.unfinished
  while unfinished[1] do
    local last = unfinished[#unfinished]
    local finished, message, code = is_finished(self, last[1], last[2])
    if not finished then return finished, message, code end
    unfinished[#unfinished] = nil
  end
  local done, message, code = each(self, function(name, p)
    local finished, why, what = is_finished(self, name, p)
    if finished == false then unfinished[#unfinished + 1] = { name, p } end
    return finished ~= nil, why, what
  end)
  if not done then return nil, message, code end
  return not unfinished[1]
end

function Stored:close() return self.consumer:close() end

-- -------------------------------------------------------------------------------------------------------------- of a partition's folder

local Bare = {}
Bare.__index = Bare

-- `handle` is a topic or a standalone partition, and `index` the partition's number there. The object serves Share.take as both
-- consumer and share.
local function bare(handle, index, topic, p, options)
  local start, message, code = handle:earliest(index)
  if not start then return nil, message, code end
  return setmetatable({
    handle = handle, index = index, topic = topic, partition = p, position = start, buffer = core.buffer(),
    uncommitted = options.isolation == "uncommitted", on_corrupt = options.on_corrupt ~= "fail" and options.on_corrupt,
  }, Bare)
end

--- The topic and partition that a directory's name, such as "prices-0", stands for.
function source.name_of(dir)
  local name = dir:gsub("/+$", ""):match "[^/]*$"
  local topic, number = name:match "^(.+)%-(%d+)$"
  return topic or name, tonumber(number or 0)
end

--- Of a folder. Its name, "prices-0", says what topic and partition the records are of.
function source.of_partition(dir, options, open_partition)
  local partition, message, code = open_partition(dir)
  if not partition then return nil, message, code end
  local topic, number = source.name_of(dir)
  return bare(partition, 0, topic, number, options)
end

--- Of one partition of a topic.
function source.of_topic_partition(store, name, p, options)
  local topic, message, code = store:topic(name)
  local self
  if topic then self, message, code = bare(topic, p, name, p, options) end
  if not self or check.is_local_store(store) then return self, message, code end
  self, message, code = source.of_store(store, { topics = { name }, isolation = options.isolation, on_corrupt = options.on_corrupt })
  if not self then return nil, message, code end
  local done
  done, message, code = each(self, function(_, other) return other == p or self:pause(name, other, true) end)
  self.only = { p }
  return done and self, message, code
end

local MAX_BYTES = 50 * 1024 * 1024        -- as for consumer:poll

-- A failure is told when nothing stands before it: the next call meets it again.
local function read_now(self, max)
  local list, message, code = {}, nil, nil
  if not self.reader then self.reader, message, code = core.range_reader(self.handle, self.index, self.position, nil, self.uncommitted) end
  self.buffer:clear()
  if self.reader then message, code = select(3, Share.take(self, self, list, max, MAX_BYTES)) end
  if message then Share.drop_reader(self) end
  if message and not list[1] then return nil, message, code end
  return list
end

-- What may follow the last record and is none, a transaction's marker or what is not decided yet, is not worth another look: the wait is
-- for what comes behind the end that was there before the reading.
function Bare:read(max, timeout_ms)
  local list, message, code = read_now(self, max)
  if not list or #list > 0 or timeout_ms == 0 then return list, message, code end
  local log_end
  log_end, message, code = self.handle:latest(self.index)
  if not log_end then return nil, message, code end
  list, message, code = read_now(self, max)
  if not list or #list > 0 then return list, message, code end
  log_end, message, code = self.handle:wait(log_end, timeout_ms, self.index)
  if not log_end and message then return nil, message, code end
  return read_now(self, max)
end

function Bare:seek(from)
  local start, message, code = self.handle:earliest(self.index)
  local log_end, offset
  if start then log_end, message, code = self.handle:latest(self.index) end
  if not log_end then return nil, message, code end
  if from == "earliest" then from = start elseif from == "latest" then from = log_end
  elseif type(from) == "table" then
    offset, message, code = self.handle:offset_for_time(from.time, self.index)
    if not offset and message then return nil, message, code end
    from = offset or log_end
  end
  if from < start or from > log_end then return outside(self.topic, self.partition, from, start, log_end) end
  return Share.stand(self, from)
end

function Bare:seek_partition(_, _, offset) return self:seek(offset) end
function Bare:positions() return { [self.topic] = { [self.partition] = self.position } } end
function Bare.committed() return nil end
Bare.moved = listed
function Bare:log() return self.handle, self.index end
function Bare:end_at(_, _, to) self.ending = to end

-- There is no group, and no other partition to read instead.
local function succeed() return true end
Bare.commit, Bare.pause, Bare.resume_all = succeed, succeed, succeed

function Bare:lag() return math.max(0, (self.handle:latest(self.index) or self.position) - self.position) end

function Bare:note_end()
  local message, code
  self.ending, message, code = self.handle:latest(self.index)
  return self.ending and true, message, code
end

function Bare:is_done() return self.position >= self.ending end

function Bare:close()
  Share.drop_reader(self)
  return not self.handle.close or self.handle:close()
end

return source
