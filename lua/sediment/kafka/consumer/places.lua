-- Where a consumer of a cluster stands: the half of a feed (feed.lua, which has the fields) that knows nothing of waiting.
--
-- There is a *place* for each partition that is the consumer's: the position, which is behind what was given to the program; `at_end`,
-- where the partition ends, once all that was in it has come; and what keeps it from being read. Every record that waits has a place.
local core = require "sediment.kafka.core"
local consumer_options = require "sediment.consumer.options"
local errors = require "sediment.base.errors"
local transient = require "sediment.base.transient"

local fail, must = errors.fail, errors.must

local Places = {}
Places.__index = Places

local MISSING = { unknown_topic = true, unknown_partition = true }
local DELETED = "topic '%s' was deleted; if it is recreated, polling resumes according to auto_offset_reset"

-- ------------------------------------------------------------------------------------------------------------------------------ places

local function new_place(topic, p) return { topic = topic, partition = p, at_end = false, paused = false, waiting = 0 } end

local function place_at(self, topic, p) return self.by_topic[topic] and self.by_topic[topic][p] end

local function set_places(self, places)
  table.sort(places, function(a, b)
    if a.topic ~= b.topic then return a.topic < b.topic end
    return a.partition < b.partition
  end)
  self.places, self.by_topic = places, {}
  for _, place in ipairs(places) do
    self.by_topic[place.topic] = self.by_topic[place.topic] or {}
    self.by_topic[place.topic][place.partition] = place
  end
end

-- What waits for partitions that are another member's by now is not given.
local function drop_waiting(self, keep)
  local ready = {}
  for i = self.next, #self.ready do
    local record = self.ready[i]
    if keep(record) then ready[#ready + 1] = record end
  end
  self.ready, self.next = ready, 1
end

local function key_of(place) return place.topic .. "-" .. place.partition end

-- Has librdkafka fetch a member's partition no more, or again. It keeps that in mind also of one that goes to another member.
local function hold(self, place, held)
  must(self.source:pause(place.topic, place.partition, held))
  self.held[key_of(place)] = held or nil
end

-- librdkafka's position is unknown after a failed seek, so what it fetches is ignored until Places:retry_seeks succeeds.
local function mark_for_seek(self, place) place.needs_seek, place.at_end, self.needs_seek = true, false, true end

-- A partition that the group gives us stays paused if it was that when we last had any. Where we have left the group
-- ourselves, to join it again, it goes on where it was.
local function new_share(self, topic, p)
  local place, before = new_place(topic, p), self.had[topic] and self.had[topic][p]
  place.paused = before and before.paused or false
  local _, message, code = errors.catch(function()
    if before and before.goes_on and before.position then
      place.position = before.position
      self:go(place, place.position)
    end
    if self.held[key_of(place)] then hold(self, place, place.paused) end
  end)
  if message then
    mark_for_seek(self, place)
    self.seek_failure = { message, code }
  end
  return place
end

local function note_loss(self)
  for _, place in ipairs(self.places) do
    if place.given_in == self.polls and place.position ~= place.committed then self.lost_in = self.polls end
    if place.given_ms and place.position ~= place.committed then self.lost_ms = math.max(self.lost_ms or 0, place.given_ms) end
  end
end

--- Takes over what the group has given us. Where all was lost in between, what is ours now is read from the commits on.
function Places:reassign()
  local list, epoch, joined = self.source:assignment()
  local same, places = epoch == self.epoch, {}
  if not same then note_loss(self) end
  for i = 1, #list, 2 do
    local topic, p = list[i], list[i + 1]
    if not self.deleted[topic] then places[#places + 1] = same and place_at(self, topic, p) or new_share(self, topic, p) end
  end
  if self.joined and not joined then self.divided_ms = core.monotonic_ms() end
  if joined then self.rejoin_by = nil else self.rebalanced = true end
  self.epoch, self.joined, self.missing = epoch, joined, {}
  set_places(self, places)
  if places[1] then self.had = self.by_topic end
  drop_waiting(self, function(record) return same and place_at(self, record.topic, record.partition) ~= nil end)
end

--- Whether all places have gone before what the last poll gave was committed; told once.
function Places:take_loss()
  local lost = self.lost_in == self.polls
  self.lost_in = nil
  return lost
end

--- Offsets of a topic that was deleted mean nothing in one that is made by its name: it has no places until they are taken anew.
function Places:drop_topic(topic)
  local places = {}
  for _, place in ipairs(self.places) do
    if place.topic ~= topic then places[#places + 1] = place
    elseif not self.group then self.source:stop(topic, place.partition) end
  end
  set_places(self, places)
  drop_waiting(self, function(record) return record.topic ~= topic end)
  self.deleted[topic], self.had[topic] = self.deleted[topic] or "untold", nil
end

--- Drops a topic that the cluster has no more, or without a partition of ours; one broker's word is not enough. Whether it is dropped.
function Places:drop_if_deleted(topic)
  if self.deleted[topic] then return true end
  local count, _, code = self.handles[topic]:partitions()
  local deleted = code == "unknown_topic"
  for p in pairs(count and self.by_topic[topic] or {}) do deleted = deleted or p >= count end
  if deleted then self:drop_topic(topic) end
  return deleted
end

--- Fails if a topic was deleted; with `state`, only for one in that state.
function Places:report_deletion(state)
  for topic, its_state in pairs(self.deleted) do
    if its_state == (state or its_state) then
      self.deleted[topic] = "told"
      fail("unknown_topic", DELETED, topic)
    end
  end
end

-- Without a group, a partition that is there and has no place is one that the topic has got since.
local function added_place(self, topic, p)
  self:take_all()
  return place_at(self, topic, p) or fail("unavailable", transient.note(("%s-%.0f is being created; try again"):format(topic, p)))
end

--- The place of a partition.
function Places:place(topic, p)
  local place = place_at(self, topic, p)
  if place then return place end
  if not self.wanted[topic] then fail("unknown_topic", "the consumer does not read topic '%s'", topic) end
  self:bounds(topic, p)
  if self.deleted[topic] then fail("unknown_topic", DELETED, topic) end
  if not self.group then return added_place(self, topic, p) end
  fail("fenced", "group '%s': partition %s-%.0f is not assigned to this consumer; call poll() to refresh the assignment",
    self.group, topic, p)
end

--- Where a partition begins and ends; with `ms`, one try that takes no longer.
function Places:bounds(topic, p, ms)
  return errors.must_all(core.bounds(self:topic(topic), p, ms))
end

--- The handle of a topic.
function Places:topic(name)
  self.handles[name] = self.handles[name] or must(core.topic_of(self.store, name))
  return self.handles[name]
end

--- The group's commit in a partition, and its metadata; nil: there is none.
function Places:committed(topic, p)
  local offset, metadata, code = self.source:committed(topic, p)
  if code then fail(code, metadata) end
  if offset then return offset, metadata end
end

-- -------------------------------------------------------------------------------------------------------------------------- failures

-- A place without a position, or whose position the log does not have any more, goes by auto_offset_reset.
local function begin_anew(self, place, had)
  local start, log_end, code = errors.catch(self.bounds, self, place.topic, place.partition)
  if not start then
    mark_for_seek(self, place)
    fail(code, log_end)
  end
  if self.reset == "none" then
    place.needs_seek = nil
    place.failure = consumer_options.outside(place, had, start, log_end)
    place.code = "offset_out_of_range"
    return
  end
  self:go(place, self.reset == "latest" and log_end or start)
  if had and had < start then self.on_skipped(place.topic, place.partition, had, start) end
end

-- A topic that a broker has not heard of yet is no failure; librdkafka is made to ask again.
local function note_missing(self, topic)
  if not self:drop_if_deleted(topic) and self.group then self.source:look() end
end

-- Whether that an offset is not there was said of where the place was before it was sought, behind which nothing has come yet.
local function is_dated(place, offset) return offset >= 0 and place.sought ~= nil and place.sought ~= offset end

-- Behind a batch whose checksum is wrong librdkafka reads on from somewhere, and takes what it finds for offsets. So the place stays in
-- front of it, and nothing that comes counts until it is sought.
local function note_damage(self, place, message)
  place.damage = message .. "; seek past it to continue"
  if self.group then return hold(self, place, true) end
  must(self.source:stop(place.topic, place.partition))
end

--- Of what the source has told. It raises a failure of no partition.
function Places:note_failure(message, code, topic, p, offset)
  if self.deleted[topic] then return end
  if MISSING[code] and self.wanted[topic] then return note_missing(self, topic) end
  local place = topic and place_at(self, topic, p)
  if not place then
    if not topic then fail(code, message) end
    self.missing[topic] = { message, code }
    return
  end
  if place.damage or place.needs_seek then return end
  if code == "corrupt" then return note_damage(self, place, message) end
  if code == "offset_out_of_range" and is_dated(place, offset) then return self:go(place, place.position) end     -- librdkafka has stopped
  if code == "offset_out_of_range" and not self.group then return begin_anew(self, place, place.position) end
  if code == "offset_out_of_range" and offset < 0 and place.sought then return end       -- from before it was sought
  if code == "offset_out_of_range" then message = consumer_options.outside(place, offset >= 0 and offset or nil, self:bounds(topic, p)) end
  place.failure, place.code = message, code
end

-- Told once, but for what only a seek can end.
local STAYS = { offset_out_of_range = true }

--- Raises what is to be told to the program, if anything is.
function Places:report_failure()
  local topic, what = next(self.missing)
  if topic then
    self.missing[topic] = nil
    fail(what[2], what[1])
  end
  for _, place in ipairs(self.places) do
    if place.damage and not place.paused then fail("corrupt", place.damage) end
    local message, code = place.failure, place.code
    if message and not place.paused then
      if not STAYS[code] then place.failure = nil end
      fail(code, message)
    end
  end
  self:report_deletion()
end

-- -------------------------------------------------------------------------------------------------------------------------- standing

--- Where a place stands, found out if that is not known yet.
function Places:position(place)
  if place.failure and STAYS[place.code] then fail(place.code, place.failure) end
  local offset = place.position or self.group and self:committed(place.topic, place.partition)
  if offset then return offset end
  local start, log_end = self:bounds(place.topic, place.partition)
  if self.reset == "none" then fail("offset_out_of_range", consumer_options.outside(place, nil, start, log_end)) end
  return self.reset == "latest" and log_end or start
end

local function forget_waiting(self, place)
  if place.waiting == 0 then return end
  place.waiting = 0
  drop_waiting(self, function(record) return record.topic ~= place.topic or record.partition ~= place.partition end)
end

local function first_waiting(self, place)
  for i = self.next, #self.ready do
    local record = self.ready[i]
    if record.topic == place.topic and record.partition == place.partition then return record.offset end
  end
end

local function fetch_from(self, place, offset)
  if self.group then
    must(self.source:seek(place.topic, place.partition, offset))
    if place.damage or place.needs_seek then hold(self, place, place.paused) end
  elseif not place.paused then
    must(self.source:start(place.topic, place.partition, offset))
  end
end

--- Reads on from an offset. On failure the position is unchanged.
function Places:go(place, offset)
  place.position = place.position or first_waiting(self, place)
  forget_waiting(self, place)
  errors.undo_on_failure(function()
    if not place.damage then mark_for_seek(self, place) end
  end, fetch_from, self, place, offset)
  place.needs_seek, place.commit_limit = nil, nil
  place.position, place.at_end, place.failure, place.damage, place.sought = offset, false, nil, nil, offset
  return true
end

--- Reads on from the position, or from a later commit up to `commit_limit`.
function Places:seek_again(place)
  if place.commit_limit then
    forget_waiting(self, place)
    mark_for_seek(self, place)
    local committed = self:committed(place.topic, place.partition) or 0
    place.position = math.max(place.position, math.min(committed, place.commit_limit))
  end
  local offset = place.position or self.group and self:committed(place.topic, place.partition)
  if offset then return self:go(place, offset) end
  return begin_anew(self, place)
end

--- Reports a seek that failed during a rebalance, or repeats the seeks that have failed.
function Places:retry_seeks()
  if not self.needs_seek then return end
  local failure, paused = self.seek_failure, false
  self.seek_failure = nil
  if failure then fail(failure[2], failure[1]) end
  for _, place in ipairs(self.places) do
    if place.needs_seek and place.paused then paused = true
    elseif place.needs_seek then self:seek_again(place) end
  end
  self.needs_seek = paused
end

local function set_fetching(self, place, fetching)
  if self.group then return hold(self, place, not fetching) end
  if not fetching then return must(self.source:stop(place.topic, place.partition)) end
  if not place.position then return end
  place.at_end = false
  must(self.source:start(place.topic, place.partition, place.position))
end

--- Leaves a place out, or not any more. What waits of it comes again.
function Places:pause(place, paused)
  if place.paused == paused then return true end
  local first = first_waiting(self, place)
  if not place.damage then set_fetching(self, place, not paused) end
  place.paused = paused
  if first then return self:go(place, first) end
  return true
end

-- How many partitions a topic has; 0 once it was deleted.
local function count_partitions(self, name)
  if self.deleted[name] then return 0 end
  local count = errors.unless("unknown_topic", function() return self:topic(name):partitions() end)
  if count and not place_at(self, name, count) then return count end
  self:drop_topic(name)
  return 0
end

--- All partitions of all topics, for one without a group: those that are new begin as auto_offset_reset says.
function Places:take_all()
  local places = {}
  for name in pairs(self.wanted) do
    for p = 0, count_partitions(self, name) - 1 do
      local place = place_at(self, name, p)
      if not place then
        place = new_place(name, p)
        mark_for_seek(self, place)
      end
      places[#places + 1] = place
    end
  end
  set_places(self, places)
  self:retry_seeks()
  self.looked_ms = core.monotonic_ms()
end

Places.at, Places.mark_for_seek, Places.MISSING = place_at, mark_for_seek, MISSING

return Places
