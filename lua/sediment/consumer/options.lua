-- What the methods of consumers take and say, here and on a Kafka cluster. What is wrong is raised at the caller of the method that asks.
local check = require "sediment.base.check"
local raw = require "sediment.topic.raw"
local records = require "sediment.format.records"
local times = require "sediment.base.times"

local consumer_options = {}

-- ----------------------------------------------------------------------------------------------------------------------------- opening

local OPEN = {
  group = "string", topics = "table", auto_offset_reset = "string", isolation = "string",
  on_corrupt = true, key_format = true, format = true,
}
local RESETS = { earliest = true, latest = true, none = true }
local ISOLATIONS = { committed = false, read_committed = false, uncommitted = true, read_uncommitted = true }

local function check_topics(topics)
  if type(topics) ~= "table" or #topics == 0 then check.refuse("consumer", 1, "topics: a list of names expected", 3) end
  local list, seen = {}, {}
  for i, name in ipairs(topics) do
    if type(name) ~= "string" then check.refuse("consumer", 1, "topics: names expected, got " .. type(name), 3) end
    if name:find("\0", 1, true) then check.refuse("consumer", 1, "topics: names without NUL expected", 3) end
    if not seen[name] then list[#list + 1] = name end
    seen[name] = i
  end
  return list
end

--- The options, checked: topics, group, reset, uncommitted, on_corrupt (false: damage fails).
function consumer_options.take(options)
  local problem = check.options_problem(options, OPEN)
  if problem then check.refuse("consumer", 1, problem, 2) end
  local on_corrupt = options.on_corrupt or "fail"
  if options.group == "" then check.refuse("consumer", 1, "group: a name expected, got ''", 2) end
  if options.group and #options.group > 32767 then check.refuse("consumer", 1, "group: a name of at most 32767 bytes expected", 2) end
  local reset, isolation = check.keyword(options.auto_offset_reset or "earliest"), check.keyword(options.isolation or "committed")
  if not RESETS[reset] then
    check.refuse("consumer", 1, "auto_offset_reset: \"earliest\", \"latest\" or \"none\" expected, got " .. check.shown(reset), 2)
  end
  if ISOLATIONS[isolation] == nil then
    check.refuse("consumer", 1, "isolation: \"committed\" or \"uncommitted\" expected, got " .. check.shown(options.isolation), 2)
  end
  if type(on_corrupt) ~= "function" and on_corrupt ~= "fail" and on_corrupt ~= "skip" then
    check.refuse("consumer", 1, "on_corrupt: \"fail\", \"skip\" or a function expected, got " .. check.shown(on_corrupt), 2)
  end
  local topics = check_topics(options.topics)
  problem = records.problem(options, topics)
  if problem then check.refuse("consumer", 1, problem, 2) end
  return {
    key_format = options.key_format, format = options.format, is_raw = raw.is_consumer(options),
    topics = topics, group = options.group, reset = reset, uncommitted = ISOLATIONS[isolation],
    on_corrupt = on_corrupt ~= "fail" and on_corrupt,
  }
end

-- ------------------------------------------------------------------------------------------------------------------------------ places

--- The number of a partition, or nil if it is omitted.
function consumer_options.partition(method, topic, p)
  if type(topic) ~= "string" then check.refuse(method, 1, "topic: string expected, got " .. type(topic), 2) end
  p = check.position(p)
  if p ~= nil and not check.whole(p) then check.refuse(method, 2, "partition: an integer expected, got " .. check.shown(p), 2) end
  return p
end

--- Where a seek is to go.
function consumer_options.target(to)
  to = check.position(check.keyword(to))
  local is_time = type(to) == "table" and check.whole(times.ms_of(to.time)) and next(to, next(to)) == nil
  if to ~= "earliest" and to ~= "latest" and not is_time and not (check.whole(to) and to >= 0) then
    check.refuse("seek", 3, "an offset, \"earliest\", \"latest\" or {time = ms} expected, got " .. check.shown(to), 2)
  end
  if not is_time then return to end
  local problem = times.problem("time", to.time)
  if problem then check.refuse("seek", 3, problem, 2) end
  return { time = times.ms_of(to.time) }
end

--- Why a place, { topic =, partition = }, cannot go on where it stands; offset nil: it stands nowhere.
function consumer_options.outside(place, offset, start, log_end)
  local what = offset and ("offset %.0f is out of range"):format(offset) or "nothing is committed, and auto_offset_reset is \"none\""
  return ("%s-%d: %s; the log spans %.0f to %.0f; call seek() to choose a position"):format(
    place.topic, place.partition, what, start, log_end)
end

-- A record, as poll gives it.
local function is_record(what)
  return type(what.topic) == "string" and check.whole(check.position(what.partition)) and check.whole(check.position(what.offset))
end

local GIVEN = "a record, or {topic = {[partition] = offset}}, expected"

-- What stands in { topic = { [p] = offset or { offset =, metadata = } } }.
local function list_given(what, most)
  local list = {}
  for topic, partitions in pairs(what) do
    if type(topic) ~= "string" or type(partitions) ~= "table" then check.refuse("commit", 1, GIVEN, 2) end
    for key, offset in pairs(partitions) do
      local metadata = type(offset) == "table" and offset.metadata or nil
      if type(offset) == "table" then offset = offset.offset end
      local p = check.position(key)
      offset = check.position(offset)
      local fits = check.whole(p) and check.whole(offset) and offset >= 0
      if not fits then check.refuse("commit", 1, topic:sub(1, 300) .. ": [partition] = offset expected", 2) end
      if metadata ~= nil and (type(metadata) ~= "string" or #metadata > most) then
        check.refuse("commit", 1, ("metadata: a string of at most %d bytes expected"):format(most), 2)
      end
      list[#list + 1] = { topic = topic, partition = p, offset = offset, metadata = metadata }
    end
  end
  return list
end

--- What is to be committed: a list of { topic =, partition =, offset =, metadata = }. `most`: bytes of metadata.
function consumer_options.places(what, most)
  if type(what) ~= "table" then check.refuse("commit", 1, GIVEN .. ", got " .. type(what), 2) end
  if is_record(what) then return { { topic = what.topic, partition = tonumber(what.partition), offset = tonumber(what.offset) + 1 } } end
  return list_given(what, most)
end

-- -------------------------------------------------------------------------------------------------------------------------- iterating

local RECORDS = { follow = "boolean", timeout_ms = "count", commit_every = "count", reuse = "boolean" }

--- The options of consumer:records: commit_every, and how long to wait at the end.
function consumer_options.iteration(options, has_group)
  options = check.options("records", 1, options, RECORDS, 1)
  local every = options.commit_every
  if every == 0 then check.refuse("records", 1, "commit_every: 1 or more expected, got 0", 2) end
  if every and not has_group then check.refuse("records", 1, "commit_every: this consumer has no group", 2) end
  return every, options.follow and (options.timeout_ms or 2 ^ 53) or 0
end

return consumer_options
