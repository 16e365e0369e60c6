-- The part of a session that is specific to a mirror of records. rows/sender.lua has the same
-- methods.
local ConfigCheck = require "sediment.mirror.records.config_check"
local Filter = require "sediment.mirror.sharing.filter"
local errors = require "sediment.base.errors"
local origins = require "sediment.mirror.sharing.origins"
local reader = require "sediment.copy.reader"
local reconcile = require "sediment.mirror.records.reconcile"
local registry = require "sediment.registry"
local target_expiries = require "sediment.copy.target_expiries"

---@class sediment.mirror.records.sender
---@field session sediment.mirror.session
---@field filter sediment.mirror.sharing.filter
---@field config_check sediment.mirror.records.config_check
---@field copy_schemas fun(records: any): true?, string?, string?
---@field target_count? integer the partitions that the target is known to have
---@field expects_unmarked table<integer, boolean> by partition; see copy/target_expiries.lua
local Sender = {}
Sender.__index = Sender

---@param session sediment.mirror.session
---@return sediment.mirror.records.sender
function Sender.new(session)
  local source_store, filter = session.source.log.store, Filter.new(session)
  return setmetatable({
    session = session, filter = filter, config_check = ConfigCheck.new(session, filter),
    copy_schemas = registry.carrier(source_store, session.target.store, session.settings.registry,
      session.settings.topic, session.settings.target_topic),
    expects_unmarked = {},
  }, Sender)
end

--- Call once the progress is known.
function Sender:begin() origins.is_mutual(self.session) end

function Sender:begin_pass()
  local session = self.session
  if self.target_count ~= session.source.count then session.target:grow(session.source.count) end
  session.target.log:inherit_partitionings(session.source.log)
  self.target_count = session.source.count
  self.config_check:check()
end

-- A cluster's producer has one codec, so the first compressed records need a new session.
local function choose_codec(session, records)
  local codec = reader.choose_codec(records, session.source.config, session.source.is_cluster)
  if not codec or not session.target.is_cluster or session.settings.codec then return end
  session.settings.codec = codec
  errors.fail("resync", "the source has records that are compressed with %s", codec)
end

local function expect_unmarked(self, p, records)
  if self.expects_unmarked[p] then return end
  local source, target = self.session.source, self.session.target
  local has_key_expiry = source.config["key.expiry"] or target.config["key.expiry"]
  self.expects_unmarked[p] =
    target_expiries.expect_unmarked(source.log, target.log, p, records, has_key_expiry)
end

local function add_to_chunk(self, p, records, bytes)
  local session = self.session
  choose_codec(session, records)
  errors.must(self.copy_schemas(records))
  self.config_check:note(p, records)
  expect_unmarked(self, p, records)
  session:note_first_record(p)
  session.chunk:extend(session.target, p, records, bytes)
  session.progress.records = session.progress.records + #records
end

--- Adds a partition's next records to the chunk. Returns whether the pass leaves the partition.
---@param p integer
---@param max_bytes integer
---@return boolean?
function Sender:add(p, max_bytes)
  local session, records = self.session, self.session.records
  local bytes, is_at_end = session:read(p, max_bytes)
  if not bytes or #records == 0 then return is_at_end end
  self.filter:apply(p, records)
  if #records > 0 then
    add_to_chunk(self, p, records, bytes)
  else
    session.chunk.bytes = session.chunk.bytes + bytes -- so that a step stays bounded
  end
  session.pace(bytes)
  return is_at_end
end

--- Call when the chunk is cleared, with whether it was committed.
function Sender.end_chunk(_, _) end

--- Call at the end of a pass whose progress asks for a comparison. Returns whether that is done.
---@return boolean
function Sender:reconcile() return reconcile.run(self.session) end

--- Call after each pass and its comparison.
function Sender.end_pass(_) end

return Sender
