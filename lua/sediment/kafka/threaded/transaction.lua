-- Transactions under a scheduler. One worker thread has the transactional producer. Each commit is
-- a single request to it, so commits never interleave, and an abandoned one is whole or absent.
local agents = require "sediment.kafka.threaded.agents"
local attempts = require "sediment.kafka.transaction"
local connection = require "sediment.kafka.threaded.connection"
local consumer = require "sediment.kafka.threaded.consumer"
local core = require "sediment.kafka.core"
local topics = require "sediment.kafka.threaded.topic"

local LATE = "the transaction may have been committed: timed out waiting for the cluster"
local CUT_OFF = "the transaction may have been committed: the store was closed"

local variant = {}

function variant.writer(store, topic)
  if getmetatable(topic) ~= store.classes.topic or topic.store ~= store then return nil end
  return topics.writer_of(topic, "append")
end

function variant.prepare(backend, ...)
  return consumer.ask(backend.consumer, "prepare_offsets", ...)
end

function variant.committed(backend, ...)
  backend.consumer.kept:tell("backend", "note_commit", ...)
end

function variant.rewind(backend, ...) backend.consumer.kept:tell("backend", "rewind", ...) end

function variant.send(store, id, records, offsets)
  local written, message, code, is_unknown =
    store.agents:ask_own("transactions", "transact", id, records, offsets)
  if message == agents.LATE then return nil, LATE, code, true end
  if message == agents.CUT_OFF then return nil, CUT_OFF, code, true end
  return written, message, code, is_unknown
end

function variant.scheduler_of(store) return store.scheduler end

function variant.sleep(store, ms)
  if store.scheduler:can_yield() then return store.scheduler:sleep(ms) end
  core.idle(store.writer, ms)
end

---@param store table
---@param conflicts? integer only from transaction.method
---@return sediment.transaction.attempt?, string?, string?
return function(store, conflicts)
  local errand, message, code = connection.reachable(store, "transaction")
  if not errand then return nil, message, code end
  return attempts.begin(variant, store, store.writer, conflicts)
end
