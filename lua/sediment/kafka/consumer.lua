-- The cluster backend of sediment/consumer/class.lua, over Kafka's group protocol.
local core = require "sediment.kafka.core"
local Scheduler = require "sediment.scheduler"
local check = require "sediment.base.check"
local claims = require "sediment.consumer.claims"
local consumer = require "sediment.consumer.class"
local consumer_options = require "sediment.consumer.options"
local errors = require "sediment.base.errors"
local formatted = require "sediment.consumer.formatted"
local note_poll = require("sediment.kafka.transaction").note_poll
local objects = require "sediment.kafka.objects"
local Feed = require "sediment.kafka.consumer.feed"
local Places = require "sediment.kafka.consumer.places"
local skipped = require "sediment.consumer.skipped"

local fail, must = errors.fail, errors.must

local Backend = { scheduler = Scheduler.blocking }
Backend.__index = Backend

local METADATA_MOST = 4096                -- Kafka's offset.metadata.max.bytes

local function results(...) return ... end

-- All requests of one call share a deadline, and usage errors are raised at the method's caller.
function Backend:call(method, wait_ms, f, ...)
  self.feed:take_back()
  return results(check.relay_to(3, method, pcall(objects.in_time, self.store, wait_ms, errors.catch, f, self, ...)))
end

local function read(self, method, ...)
  local witnesses = claims.begin(self.life, self)
  return note_poll(self.life, self, witnesses, self.feed[method](self.feed, ...))
end

function Backend:poll(max, timeout_ms) return read(self, "poll", max, timeout_ms) end
function Backend:read_ahead(max, timeout_ms) return read(self, "read_ahead", max, timeout_ms) end
function Backend:await_rebalance() return self.feed:await_rebalance() end
function Backend:is_drained(...) return self.feed:is_drained(...) end
function Backend:read_into(buffer) self.feed.buffer = buffer end

-- ---------------------------------------------------------------------------------------------------------------------------- commits

-- The positions that have moved since they were committed.
function Backend:moved()
  self.feed:take_back()
  local list = {}
  for _, place in ipairs(self.feed.places) do
    if place.position and place.position ~= place.committed then
      list[#list + 1] = { topic = place.topic, partition = place.partition, offset = place.position }
    end
  end
  return list
end

-- As the source takes it, when all of it is this consumer's.
local function own(self, list)
  local flat = {}
  for _, c in ipairs(list) do
    self.feed:place(c.topic, c.partition)
    flat[#flat + 1], flat[#flat + 2], flat[#flat + 3], flat[#flat + 4] = c.topic, c.partition, c.offset, c.metadata or false
  end
  return flat
end

--- `flat` is as `own` returns it.
function Backend:note_commit(flat)
  for i = 1, #flat, 4 do
    local place = Places.at(self.feed, flat[i], flat[i + 1])
    if place then place.committed = flat[i + 2] end
  end
  return true
end

local function commit(self, list)
  if #list == 0 then return true end
  local flat = own(self, list)
  must(self.feed.source:commit(flat))
  return self:note_commit(flat)
end

local DIVIDED = "group '%s' has rebalanced: uncommitted records will be redelivered; call poll() to refresh the assignment"
local REPEATED = "group '%s' rebalanced between the polls of this transaction; run it again"

function Backend:commit(list)
  claims.override(self.life, self)
  if not list and self.feed:take_loss() then fail("fenced", DIVIDED, self.group) end
  return commit(self, list or self:moved())
end

--- What a transaction sends. After a rebalance its records will be redelivered, so every attempt is fenced until the next poll.
--- A transaction that has polled since `began_ms`, both before and after one, would have those records twice.
function Backend:prepare_offsets(list, began_ms)
  self.feed:take_back()
  if self.feed.lost_in == self.feed.polls then fail("fenced", DIVIDED, self.group) end
  if self.feed.lost_ms and self.feed.lost_ms >= began_ms then fail("fenced", REPEATED, self.group) end
  local places = own(self, list or self:moved())
  for i = 4, #places, 4 do
    if places[i] and places[i]:find("\0", 1, true) then
      fail("unsupported", "commit_offsets: librdkafka does not support metadata with a zero byte")
    end
  end
  return { identity = must(self.feed.source:identity()), places = places }
end

-- After a rebalance, another member may have committed further. The next poll repeats a failed seek, or question for that commit.
local function rewind(self, place, offset, has_rebalanced)
  if not place.position or place.position <= offset then return end
  local reached = place.position
  place.position, place.commit_limit = offset, self.group and has_rebalanced and reached or nil
  errors.catch(self.feed.seek_again, self.feed, place)
end

--- Takes back what a transaction has polled: `firsts[topic][partition]` is the lowest offset. `began_ms` is negative if it may have
--- committed.
function Backend:rewind(firsts, began_ms)
  local feed = self.feed
  if feed.closed then return end
  feed:take_back()
  for topic, offsets in pairs(firsts) do
    for p, offset in pairs(offsets) do
      local place = Places.at(feed, topic, p)
      if place then rewind(self, place, offset, began_ms < 0 or feed.lost_ms and feed.lost_ms >= began_ms) end
    end
  end
end

function Backend:unread(firsts) self:rewind(firsts, math.huge) end

function Backend:committed(topic, p) return self.feed:committed(topic, p) end
function Backend.metadata_limit() return METADATA_MOST end

-- -------------------------------------------------------------------------------------------------------------------------- positions

function Backend:refresh() return self.feed:serve() end
function Backend:assigned() return self.feed.places end
function Backend:place(topic, p) return self.feed:place(topic, p) end
function Backend:topic(name) return self.feed:topic(name) end
function Backend:count_partitions(name) return must(core.recent_partitions(self:topic(name))) end
function Backend:bounds(place) return self.feed:bounds(place.topic, place.partition) end
function Backend:position(place) return self.feed:position(place) end
function Backend:seek(place, offset)
  claims.override(self.life, self)
  return self.feed:go(place, offset)
end

function Backend:pause(place, paused) return self.feed:pause(place, paused) end

-- ------------------------------------------------------------------------------------------------------------------- opening and closing

function Backend:close() return must(self.feed:close()) end

--- store:consumer{...}
local function open(store, options)
  local given = consumer_options.take(options)
  if given.group and given.group:find("\0", 1, true) then
    check.refuse("consumer", 1, "group: a name without NUL expected; librdkafka would truncate it", 1)
  end
  for _, name in ipairs(given.topics) do objects.topic_name("consumer", name) end
  if given.on_corrupt then
    fail("unsupported", "on_corrupt: only \"fail\" is supported on a Kafka cluster")
  end
  local backend = setmetatable({
    store = store, life = core.life(store), group = given.group, reset = given.reset,
  }, Backend)
  local function on_skipped(...) skipped.log(backend, ...) end
  local wait_ms = given.group and Feed.JOIN_MS or 0
  backend.feed = objects.in_time(store, wait_ms, Feed.open, store, given, on_skipped)
  return consumer.new(formatted.attach(backend, given))
end

return { open = open, metadata_limit = Backend.metadata_limit }
