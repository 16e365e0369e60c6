-- Checks the changes of `produce --changelog` against each other and against the topic's rows.
local Reader = require "sediment.changelog.reader"
local check = require "sediment.base.check"
local columns = require "sediment.changelog.columns"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local field_order = require "sediment.format.field_order"
local formats = require "sediment.command.options.formats"
local keys = require "sediment.admin.topics.keys"
local position = require "sediment.changelog.position"

local must = errors.must

local TAIL = 100
local ALTERED = "the table's columns have changed; rows keep the old ones until their next event"
local UNLISTED = "the snapshot lacks older rows of the topic, such as the key %s. Unless it had a "
  .. "filter, the database has deleted them: load it into a new topic"

---@class sediment.load_audit
---@field sink sediment.sink
---@field stored { key: string?, row: string? } from an earlier load
---@field has_begun? boolean
---@field layout? string of the last row
---@field firsts table<string, string> the position of each partition's first row
---@field snapshot? { at: string, ms: number? } the end of the newest
---@field defaulted? string|false see columns.defaulted
local Audit = {}
Audit.__index = Audit

local function last_stored(topic)
  local stored = {}
  for p = 0, must(topic:partitions()) - 1 do
    local to = must(topic:latest(p))
    local from = math.max(must(topic:earliest(p)), to - TAIL)
    if from < to then
      for _, key, value in topic:records { partition = p, from = from, to = to } do
        if value or not stored.row or key == stored.key then stored = { key = key, row = value } end
      end
    end
    if stored.key then break end
  end
  return stored
end

---@param sink sediment.sink
---@return sediment.load_audit
function Audit.new(sink)
  -- A producer on a cluster may lack the permission to read.
  local stored = errors.catch(last_stored, sink.topic) or {}
  return setmetatable({ sink = sink, stored = stored, firsts = {} }, Audit)
end

local function note_columns(self, change)
  local layout, stored = columns.layout(change.row, change.plan), self.stored.row
  local differs = self.layout and layout ~= self.layout
  if not self.layout and stored and stored:find "^{" and core.json_object(stored) then
    differs = columns.layout(stored) ~= columns.layout(change.row)
  end
  if differs then self.sink:warn(ALTERED) end
  self.layout = layout
end

--- Call before a change is appended.
---@param key string
---@param at string its position
---@param change sediment.change
function Audit:note(key, at, change)
  if self.stored.key and not self.has_begun then
    local check_order = field_order.checker()
    check_order(self.stored.key)
    check_order(key)
  end
  self.has_begun = true
  if not change.row then return end
  if change.is_wrapped then self.sink:warn(Reader.WRAPPED) end
  if not self.sink.given.value then note_columns(self, change) end
  if self.defaulted ~= false then
    local name = columns.defaulted(change)
    if name ~= nil then self.defaulted = name end
  end
  local p, last = change.dump and change.dump.partition or "", self.snapshot
  self.firsts[p] = self.firsts[p] or at
  if Reader.ends_snapshot(change) and not (last and position.predates(at, last.at)) then
    self.snapshot = { at = at, ms = change.time }
  end
end

local function find_unlisted(self, truncations)
  local sink, snapshot, older = self.sink, self.snapshot, {}
  local may_have_older = self.stored.key ~= nil
  for _, at in pairs(self.firsts) do
    may_have_older = may_have_older or position.predates(at, snapshot.at)
  end
  if not may_have_older then return nil end
  sink:finish()
  local key_format = formats.open(sink.store, sink.given)
  keys.scan(sink.topic, {}, function(_, _, stored, value, ms)
    local key = errors.catch(formats.key_text, key_format, stored)
    if not key then return end
    local at = truncations:position(key)
    local is_older = at and position.predates(at, snapshot.at) or not at and ms < (snapshot.ms or 0)
    older[key] = value and is_older or nil
  end)
  return (next(older))
end

--- Call at the end of the input.
---@param truncations sediment.truncations
function Audit:finish(truncations)
  if self.defaulted then self.sink:warn(columns.DEFAULTED, self.defaulted) end
  if not self.snapshot then return end
  local key, message, code = errors.catch(find_unlisted, self, truncations)
  if key then self.sink:warn(UNLISTED, check.shown(key)) end
  if code then self.sink:warn("cannot check the topic's rows against the snapshot: %s", message) end
end

return Audit
