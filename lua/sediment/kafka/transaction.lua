-- An attempt of store:transaction on a cluster. It buffers the writes, and its commit sends them as
-- one Kafka transaction. Nothing is read, so there are no conflicts.
local check = require "sediment.base.check"
local claims = require "sediment.consumer.claims"
local core = require "sediment.kafka.core"
local partitioner = require "sediment.base.partitioner"
local transaction = require "sediment.transaction"
local write = require "sediment.table.write"

--- What differs between a blocking store and one under a scheduler.
---@class sediment.kafka.transaction.variant
---@field writer fun(store: any, topic: any): any, string?, string? nil if it is another store's
---@field prepare fun(backend: table, list: table[]?, began_ms: integer): table?, string?, string?
---@field committed fun(backend: table, places: table)
---@field rewind fun(backend: table, firsts: table, began_ms: integer)
---@field send fun(store: any, id: string, records: table, offsets: table): any, any, any, any
---@field scheduler_of fun(store: any): sediment.scheduler?
---@field sleep fun(store: any, ms: integer)

local attempts, Attempt = {}, {}
Attempt.__index = Attempt

local LIMIT = 16 * 1024 * 1024
local PAUSE_MS = 10
local NO_ID = "transaction: on a Kafka cluster, pass transactional_id to sediment.open"
local NO_READS = "tx:get: a Kafka transaction cannot depend on a read; use the table's get"

local function reject(method, what)
  error(("bad argument #1 to '%s' (%s of this store expected)"):format(method, what), 4)
end

local function check_open(self)
  if self.life.closed then error("use after close: the store is closed", 4) end
end

local function add(self, method, writer, key, value, options)
  local ok, record, size, code =
    pcall(core.pack_record, writer, key, value, options, LIMIT - self.size)
  if not ok then check.raise_to(4, method, nil, record) end
  if record == false then return nil, "the transaction exceeds 16 MiB; split it", "too_large" end
  if not record then return nil, size, code end
  self.records[#self.records + 1], self.size = record, self.size + size
  return true
end

function Attempt.get() return nil, NO_READS, "unsupported" end
function Attempt:is_stale() return self.is_released end

-- A commit that is in flight may still succeed. An empty transaction waits for its outcome, and the
-- consumers then go back no further than their committed offsets.
function Attempt:release()
  local since_ms = self.is_sent and -1 or self.began_ms
  if self.is_sent and next(self.polled) and not self.life.closed then
    self.variant.send(self.store, self.id, {}, {})
  end
  local polled = self.polled
  self.polled, self.is_released = {}, true
  for backend, firsts in pairs(polled) do
    if backend.claim == self then backend.claim = nil end
    if not self.life.closed then pcall(self.variant.rewind, backend, firsts, since_ms) end
  end
end

function Attempt:close()
  claims.leave(self.life, self)
  self.records, self.is_sent = nil, false
  self:release()
end

function Attempt:append(topic, key, value, options)
  check_open(self)
  local writer, message, code = self.variant.writer(self.store, topic)
  if not writer and not message then reject("append", "a topic") end
  if not writer then return nil, message, code end
  local done
  done, message, code = add(self, "append", writer, key, value, options)
  return done, message, code
end

-- A table is updated before its first write, to find the partitions that hold its keys.
local function enlist(self, state, writer)
  if self.tables[state] then return self.tables[state] end
  local ok, changes, message, code = pcall(state.read_on, state)
  if not ok and changes ~= state.malformed then error(changes, 0) end
  if ok and not changes and code ~= "resync" then return nil, message, code end
  self.tables[state] = { name = core.name(writer), partitions_of = {} }
  return self.tables[state]
end

-- The set includes those of earlier writes, which the table does not show yet.
local function partitions_of(entry, state, writer, key, text, timestamp)
  local p = state.locate(state, key)
    or partitioner.partition(core.partitioner(writer), key, state.partitions)
  local set = entry.partitions_of[key] or {}
  entry.partitions_of[key], set[p] = set, true
  for _, rival in ipairs(write.rivals(state, key, text, timestamp, p)) do set[rival] = true end
  return set
end

function Attempt:write(state, key, text, options)
  local method = text == nil and "delete" or "put"
  check_open(self)
  if state.store ~= self.store then reject(method, "a table") end
  if options and (options.if_offset ~= nil or options.if_partition ~= nil) then
    return write.unsupported "if_offset"
  end
  local message, code = state.before_write(state, key)
  if message then return nil, message, code end
  local writer, entry, done
  writer, message, code = self.variant.writer(self.store, state.topic)
  if writer then entry, message, code = enlist(self, state, writer) end
  if not entry then return nil, message, code end
  if state.partitions <= 1 then
    done, message, code = add(self, method, writer, key, text, options)
    return done, message, code
  end
  for p in pairs(partitions_of(entry, state, writer, key, text, options and options.timestamp)) do
    local placed = check.copy_with(options or {}, "partition", p)
    done, message, code = add(self, method, writer, key, text, placed)
    if not done then return nil, message, code end
  end
  return true
end

function Attempt:commit_offsets(backend, list)
  check_open(self)
  if backend.store ~= self.store then reject("commit_offsets", "a consumer") end
  claims.settle(self.life, backend)
  local prepared, message, code = self.variant.prepare(backend, list, self.began_ms)
  if not prepared then return nil, message, code end
  if prepared.places[1] then
    local n = #self.offsets
    self.offsets[n + 1], self.offsets[n + 2] = prepared.identity, prepared.places
    self.consumers[#self.consumers + 1] = backend
  end
  return true
end

local function is_behind(state, name, written)
  for i = 1, #written, 3 do
    local p = written[i + 1]
    if written[i] == name and (p >= state.partitions or state:offset(p) <= written[i + 2]) then
      return true
    end
  end
  return false
end

-- Returns why the table does not show the commit, or nil.
local function catch_up(self, state, name, written, until_ms)
  while not state.closed and is_behind(state, name, written) do
    local changes, message, code = state.read_on(state)
    if state.closed or not is_behind(state, name, written) then return nil end
    if not changes and code ~= "resync" then return message end
    if core.monotonic_ms() >= until_ms then return "an earlier transaction is still open" end
    self.variant.sleep(self.store, PAUSE_MS)
  end
end

function Attempt:commit()
  check_open(self)
  local until_ms = core.monotonic_ms() + self.timeout_ms
  if self.is_released then return false end
  self.is_sent = true
  local written, message, code, is_unknown =
    self.variant.send(self.store, self.id, self.records, self.offsets)
  if not written then return nil, message, code, is_unknown and "unknown" or nil end
  for backend in pairs(self.polled) do backend.claim = nil end
  self.polled = {}
  for i, backend in ipairs(self.consumers) do
    pcall(self.variant.committed, backend, self.offsets[2 * i])
  end
  local lagging, problem
  for state, entry in pairs(self.tables) do
    local _, why = pcall(catch_up, self, state, entry.name, written, until_ms)
    if why then lagging, problem = state, why end
  end
  if lagging then return transaction.lagging(lagging, problem) end
  return true
end

--- `client` is the C module's store, which has the options.
---@param variant sediment.kafka.transaction.variant
---@param store any
---@param client any
---@param runs_function? any
---@return sediment.transaction.attempt?, string?, string?
function attempts.begin(variant, store, client, runs_function)
  local life = core.life(client)
  if life.readonly then return nil, "the store was opened with readonly = true", "readonly" end
  if not life.transactional_id then return nil, NO_ID, "unsupported" end
  local attempt = setmetatable({
    variant = variant, store = store, life = life, id = life.transactional_id,
    timeout_ms = core.timeout_ms(client, true), began_ms = core.monotonic_ms(),
    records = {}, size = 0, offsets = {}, consumers = {}, tables = {}, polled = {},
    is_sent = false, is_released = false,
  }, Attempt)
  if runs_function then claims.enter(life, attempt, variant.scheduler_of(store)) end
  return attempt --[[@as sediment.transaction.attempt]]
end

--- Takes the results of a poll and returns them. What a transaction's function has polled is
--- delivered again unless it commits.
---@param life table
---@param backend table
---@param list? table[]
---@return table[]?, string?, string?
function attempts.note_poll(life, backend, list, ...)
  if not (list and list[1]) then return list, ... end
  local attempt, rival = claims.take(life, backend)
  local firsts = attempt and attempt.polled[backend] or {}
  if attempt then attempt.polled[backend] = firsts end
  for _, record in ipairs(attempt and list or firsts) do
    local offsets, p = firsts[record.topic] or {}, record.partition
    firsts[record.topic], offsets[p] = offsets, math.min(offsets[p] or record.offset, record.offset)
  end
  -- These records follow the rival's, so neither may commit its position.
  if rival and attempt then attempt:release() end
  if rival then rival:release() end
  return list, ...
end

return attempts
