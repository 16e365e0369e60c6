-- Keeps a source that is sent again from undoing later writes of others in a shared, compacted
-- topic. It needs memory for the keys of one partition. Failures are raised as error objects.
local origins = require "sediment.mirror.origins"
local record_size = require "sediment.base.record_size"

local SKIPPED = "records are not sent again where the target has a later write of their key"
local DIFFER = "the sites may differ: topic '%s' of the target has later records than the source, "
  .. "and those that came from the source do not return to it"

---@class sediment.mirror.replay
---@field session sediment.mirror.session
---@field p? integer the partition that `times` describes
---@field times? table<string, integer> by key, the timestamp of a latest record that must win
---@field own? table<string, true> the keys among them that this source has written
local Replay = {}
Replay.__index = Replay

---@param session sediment.mirror.session
---@return sediment.mirror.replay
function Replay.new(session) return setmetatable({ session = session }, Replay) end

local function load(self, p)
  local session, times, own = self.session, {}, {}
  local target, is_mutual = session.target, origins.is_mutual(session)
  target:scan(p, function(_, key, value, timestamp, headers)
    session.pace(record_size(key, value, headers))
    if not key then return end
    local is_ours = target:is_ours(headers)
    -- A site is not the master of a topic that another site mirrors back to it.
    times[key], own[key] = (is_mutual or not is_ours) and timestamp or nil, is_ours or nil
  end, session.sleep)
  self.p, self.times, self.own = p, times, own
end

--- Adds the indexes of the records that must not be sent to `skipped`.
---@param p integer
---@param records any a record buffer that is not empty
---@param skipped table<integer, true>
function Replay:select(p, records, skipped)
  local session = self.session
  local to = session.state.places[p].replay_end
  if not to or records:offset(1) >= to then
    self.p, self.times, self.own = nil, nil, nil
    return
  end
  if self.p ~= p then load(self, p) end
  for i = 1, #records do
    local record = records:record(i)
    local time = record.offset < to and not skipped[i] and self.times[record.key]
    if time and time > record.timestamp then
      skipped[i] = true
      if not self.has_skipped then session.notify(SKIPPED) end
      self.has_skipped = true
      if self.own[record.key] then session.warn("sites", DIFFER:format(session.target.name)) end
    end
  end
end

return Replay
