-- Consumers of a cluster in nginx. The consumer itself is an agent's; each group that this worker has a member of has an agent of its own,
-- so that a poll that waits holds up nobody else's.
local check = require "sediment.base.check"
local claims = require "sediment.consumer.claims"
local consumer_options = require "sediment.consumer.options"
local formatted = require "sediment.consumer.formatted"
local iterator = require "sediment.consumer.iterator"
local loops = require "sediment.consumer.loops"
local record_formats = require "sediment.format.records"
local reuse = require "sediment.consumer.reuse"
local Feed = require "sediment.kafka.consumer.feed"
local core = require "sediment.core"
local kafka_core = require "sediment.kafka.core"
local note_poll = require("sediment.kafka.transaction").note_poll
local metadata_limit = require("sediment.kafka.consumer").metadata_limit

local Consumer = {}

local SLICE_MS = 200                      -- of a poll: after that an exiting worker is noticed, and others of the group have their turn
local POLL = { max = "count", timeout_ms = "count" }

local function check_open(self)
  if self.closed then error("use after close: the consumer is closed", 0) end
  if self.store.closed then error("use after close: the store is closed", 0) end
end

-- ----------------------------------------------------------------------------------------------------------------------------- one by one

-- One call at a time. A coroutine may be cut off while it waits, with its request: then a poll has given records that nobody has, and those
-- must come again. So each call tells the agent the number of the last poll whose records have been had here, `had`; before the agent does
-- what is asked it takes back what it gave since (sediment/api/agent.lua). It does one thing after the other: nobody gets in between.
--
-- Who comes next sees that the one before is gone: when an answer is there its owner is woken in the same turn of the event loop, or the
-- next. One that was only late is told so, and what he was to be given comes again, too.
local TURNS = 5

local function wait_for_turn(self)
  local now, turns = self.now, 0
  now:wait()
  while self.now == now and turns < TURNS and self.scheduler:can_yield() do
    self.scheduler:sleep(1)
    turns = turns + 1
  end
  if self.now == now then self.now = nil end
end

-- `ms`: how long the call itself waits for what may come.
local function begin(self, ms, method, ...)
  while self.now do wait_for_turn(self) end
  if self.closed and method ~= "close" then return nil, "the consumer was closed during the call", "closed" end
  self.asked = self.asked + 1
  local now, message, code = self.kept:begin(self.kept.agents.timeout_ms + ms, "call", self.asked, self.had, method, ...)
  self.now = now
  return now, message, code, self.asked
end

local MOVES = { commit = claims.override, poll = claims.settle, seek = claims.override }

local function ask_for(self, ms, method, ...)
  if (self.backend.claim or self.backend.stray) and MOVES[method] then MOVES[method](kafka_core.life(self.store.writer), self.backend) end
  local now, message, code, number = begin(self, ms, method, ...)
  if not now then return nil, message, code end
  now:wait()
  if self.now ~= now then return nil, "the consumer was used concurrently by another request; call again", "busy" end
  self.now = nil
  if now:is_answered() then self.had = number end
  return now:take()
end

local function ask(self, method, ...) return ask_for(self, 0, method, ...) end

-- --------------------------------------------------------------------------------------------------------------------------------- calls

local function checked(name, f)
  return function(self, ...)
    check_open(self)
    self.scheduler:mode(name, "wait")
    return f(self, ...)
  end
end

local function forward(name) return checked(name, function(self, ...) return ask(self, name, ...) end) end

-- Records are decoded here, since this thread has the store's schemas. The agent takes back a whole
-- poll that was not had, so the records before one that cannot be decoded are asked for again.
local function poll_slice(self, max, slice)
  while true do
    local list, message, code = ask_for(self, slice, "poll", { max = max, timeout_ms = slice })
    if not (list and self.formats) then return list, message, code end
    local stop, raised = formatted.decode(self.formats, list)
    if not stop then return list end
    self.had = self.had - 1
    if stop == 1 then
      local done
      done, message, code = formatted.resolve(self.formats, list[1], raised)
      if not done then return nil, message, code end
    else
      max = stop - 1
    end
    slice = SLICE_MS -- The records have to be fetched again.
  end
end

-- In slices. An exiting worker does not wait: what is there comes.
local function poll(self, max, timeout_ms)
  local until_ms = core.monotonic_ms() + timeout_ms
  local witnesses = claims.begin(kafka_core.life(self.store.writer), self.backend)
  while true do
    local left = self.scheduler:stopping() and 0 or math.max(0, until_ms - core.monotonic_ms())
    local slice = math.floor(math.min(left, SLICE_MS))
    local list, message, code = poll_slice(self, max, slice)
    if not list or list[1] or left <= SLICE_MS then
      return note_poll(kafka_core.life(self.store.writer), self.backend, witnesses, list, message, code)
    end
  end
end

Consumer.poll = checked("poll", function(self, options)
  options = check.options("poll", 1, options, POLL)
  return poll(self, options.max, options.timeout_ms or 0)
end)

-- Positions move as the loop is given records: an iterator asks for one at a time.
local function records(self, options)
  local every, timeout_ms = consumer_options.iteration(options, self.grouped)
  local iterate = (options and options.reuse and reuse or iterator)(every, timeout_ms, {
    life = {}, check_open = function() check_open(self) end, read = function(wait_ms) return poll(self, 1, wait_ms) end,
    commit = function() return ask(self, "commit") end, refresh = function() return ask(self, "assignment") end,
    follows = options and options.follow, loop = loops.begin(self, every),
    await_rebalance = function() return ask(self, "await_rebalance") end,
  })
  return iterate
end

Consumer.records = checked("records", records)

Consumer.commit = checked("commit", function(self, what, ...)
  return loops.note_commit(self.backend, what, ask(self, "commit", what, ...))
end)

Consumer.seek = checked("seek", function(self, topic, p, ...)
  return loops.note_seek(self.backend, topic, p, ask(self, "seek", topic, p, ...))
end)

-- It is gone for us in any case.
function Consumer:close()
  if self.closed or self.store.closed then
    self.closed = true
    return true
  end
  self.scheduler:mode("close", "wait")
  self.closed = true
  local ok, closed, message, code = pcall(ask, self, "close")
  self.kept:drop()
  if not ok then error(closed, 0) end
  return closed, message, code
end

local unnamed = 0

-- Of the agent that has it.
local function name_of(options)
  local group = type(options) == "table" and options.group
  if type(group) == "string" then return "group " .. group end
  unnamed = unnamed + 1
  return unnamed
end

--- store:consumer(options), within so long, and as long as a group may wait for its members
local function open(store, ms, options)
  local given = consumer_options.take(options)
  local grouped = given.group
  local formats = record_formats.of_consumer(given, store)
  options = check.copy_with(check.copy_with(options, "key_format"), "format")
  local kept, message, code = store.agents:keep(ms + (grouped and Feed.JOIN_MS or 0), name_of(options), "consumer", options)
  if not kept then return nil, message, code end
  local self = setmetatable({
    store = store, scheduler = store.scheduler, name = options.group or "no group",
    kept = kept, grouped = options.group or false, closed = false, formats = formats,
    now = nil,                            -- the question that is under way
    asked = 0, had = 0,                   -- numbers of calls: the last one, and the last one whose answer was taken
  }, store.classes.consumer)
  self.backend = { consumer = self, store = store, group = options.group, metadata_limit = metadata_limit }      -- for tx:commit_offsets
  return self
end

return { open = open, forward = forward, ask = ask, methods = Consumer }
