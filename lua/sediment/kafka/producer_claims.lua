-- Keeps a fenced producer fenced.
--
-- The brokers forget a transactional id after a week without transactions, and then accept any
-- producer for it. A client that is replaced after a fatal error, a hang or an overdue transaction
-- takes the id over too. So a store records a claim after its first transaction, and takes the id
-- again only if that is the last.
local core = require "sediment.kafka.core"
local errors = require "sediment.base.errors"
local internal_topics = require "sediment.kafka.internal_topics"
local objects = require "sediment.kafka.objects"
local transient = require "sediment.base.transient"

local TOPIC = "__sediment_producers"
local CONFIG = { cleanup_policy = "compact", partitions = 1, segment_bytes = 4 * 1024 * 1024 }
local UNLESS_FORGOTTEN, NEVER, ALWAYS = 0, 1, 2 -- sdk_restart
local NOT_COMMITTED = "the transaction was not committed: "
local TAKEN = "another producer has taken over transactional_id '%s'"
local UNKNOWN = "transactional_id '%s' was idle or in one transaction for too long, and without "
  .. "its record in " .. TOPIC .. " it is not known whether another producer has taken it over"

-- Returns the claim's offset, which identifies it, false if there can be none, or nil in an outage.
local function claim(store, id)
  local topic, _, code = store:topic(TOPIC)
  if code == "unknown_topic" then topic, _, code = internal_topics.define(store, TOPIC, CONFIG) end
  local record = topic and core.pack_record(topic, id, "", { partition = 0 }, #id + 1024)
  local written
  if record then written, _, code = core.transact(store, id, { record }, {}, NEVER, true) end
  if written then return written[3] end
  if not transient.is_outage(code) then return false end
end

-- Even a claim that was aborted shows that its producer had the id.
local function has_successor(store, id, offset)
  local topic = errors.must(store:topic(TOPIC))
  local last
  for at, key in topic:records { partition = 0, isolation = "uncommitted" } do
    if key == id then last = at end
  end
  return last ~= offset
end

local function fenced(life, id)
  local message = life.fenced:format(id) .. "; reopen the store to take it back"
  return nil, NOT_COMMITTED .. message, "fenced"
end

-- A store's first transaction takes the id over, however many attempts it needs.
local function restart_of(life)
  if not life.has_transacted then return ALWAYS end
  return life.claim and NEVER or UNLESS_FORGOTTEN
end

local function transact(store, id, records, offsets)
  local life = core.life(store)
  if life.fenced then return fenced(life, id) end
  local written, message, code, is_unknown =
    core.transact(store, id, records, offsets, restart_of(life))
  if not transient.is_outage(code) then
    life.has_transacted = true
    if life.claim == nil then life.claim = claim(store, id) end
  end
  if code ~= "resync" then return written, message, code, is_unknown end
  local is_taken
  if life.claim then
    is_taken, message, code = errors.catch(has_successor, store, id, life.claim)
  end
  if is_taken == false then return core.transact(store, id, records, offsets, ALWAYS) end
  if transient.is_outage(code) then return nil, NOT_COMMITTED .. message, code end
  life.fenced = is_taken and TAKEN or UNKNOWN
  return fenced(life, id)
end

--- As core.transact, within one timeout.
---@type fun(store: any, id: string, records: string[], offsets: table): any, any, any, any
return objects.timed(transact)
