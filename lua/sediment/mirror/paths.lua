-- Warns about records that reach the target on two paths. Failures are raised as error objects.
--
-- A cluster's ledger is a download, and no ledger shows what other mirrors forward. So a *probe*
-- reads a few of the target's records from the time of one that was sent.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local origins = require "sediment.mirror.sharing.origins"
local record_size = require "sediment.topic.record_size"
local source_header = require "sediment.metadata.source_header"

local must = errors.must

local PROBE_MS, PROBE_BYTES = 60000, 256 * 1024
local LOOP = "the source has records with this mirror's own source id '%s': two mirrors share the "
  .. "id, or the records travel in a loop"
local TWICE = "the records of source '%s' arrive in the target twice: through this mirror, and "
  .. "through that of '%s'"

---@class sediment.mirror.paths
---@field session sediment.mirror.session
---@field ids table<string, true> of the sources whose records this mirror sends
---@field writers? table<string, table> the mirrors that write to a local target
---@field sample? { p: integer, ms: integer } the last forwarded record, until it is probed
---@field previous? { p: integer, ms: integer } is probed again, as the other path may be slower
---@field due_ms number
---@field has_warned? boolean
local Paths = {}
Paths.__index = Paths

---@param session sediment.mirror.session
---@return sediment.mirror.paths
function Paths.new(session)
  local ids = { [session.target.source_id or ""] = true }
  return setmetatable({ session = session, ids = ids, due_ms = 0 }, Paths)
end

local function warn(self, id, other)
  if not self.has_warned then self.session.warn("paths", TWICE:format(id, other)) end
  self.has_warned = true
end

local function probe(self, sample)
  if not sample or self.has_warned then return end
  local target, left = self.session.target, PROBE_BYTES
  target:scan_uncommitted(sample.p, function(_, key, value, _, headers)
    for _, header in ipairs(not target:is_ours(headers) and headers or {}) do
      if header[1] == source_header.NAME and self.ids[header[2]] then
        warn(self, header[2], source_header.id(headers))
      end
    end
    local bytes = record_size(key, value, headers)
    self.session.pace(bytes)
    left = left - bytes
    return self.has_warned or left <= 0
  end, sample.ms)
end

--- Call with a record of each other source that the mirror forwards.
---@param id string
---@param p integer
---@param timestamp integer
function Paths:forward(id, p, timestamp)
  local target = self.session.target
  if id == target.source_id then return self.session.warn("loop", LOOP:format(id)) end
  if not target.source_id then return end
  self.ids[id], self.sample = true, { p = p, ms = timestamp }
  self.writers = self.writers or target.is_cluster and {} or origins.writers(target.log)
  if self.writers[id] then warn(self, id, id) end
end

--- Call with the records that are about to be sent: a new mirror may be the second path. In a
--- local target, resume.lua has searched for its records.
---@param p integer
---@param records any a record buffer that is not empty
function Paths:note(p, records)
  local target = self.session.target
  if self.session.state.records > 0 or not (target.is_cluster and target.source_id) then return end
  local log = target.log
  if must(log:latest(p)) > 0 then self.previous = { p = p, ms = records:record(1).timestamp } end
end

--- Call at the end of a pass.
function Paths:check()
  if not (self.sample or self.previous) or core.monotonic_ms() < self.due_ms then return end
  probe(self, self.previous)
  probe(self, self.sample)
  self.previous, self.sample, self.due_ms = self.sample, nil, core.monotonic_ms() + PROBE_MS
end

return Paths
