-- Checks the records that a mirror skips as echoes against its target, which must have them.
-- Failures are raised as error objects.
--
-- Two writes of a key have crossed if the source has the echo last, and the target this mirror's
-- record. Timestamps only say where to look, so the sites' clocks need not agree.
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local record_size = require "sediment.topic.record_size"

local must = errors.must

local PAUSE_MS, PAUSE_FACTOR, MOST_ECHOES = 2000, 10, 20000
local CROSSED = "the sites differ: both have written %d keys before they received the other's "
  .. "write, such as the key of %s in the source. Write these keys again at one site"
local UNSENT = "the sites differ: %d records, such as %s, are not sent because they carry the "
  .. "target's source id, but the target lacks them. Publish them without the header "
  .. "sediment.source"

---@class sediment.mirror.echo
---@field offset integer
---@field timestamp integer
---@field digest string
---@field is_explained boolean the target has it, or need not
---@field is_crossed? boolean

---@class sediment.mirror.audit
---@field session sediment.mirror.session
---@field by_key boolean only the last record of each key matters
---@field echoes table<integer, table<string, sediment.mirror.echo>> by partition and name
---@field count integer of the echoes since the last check
---@field due_ms number
local Audit = {}
Audit.__index = Audit

---@param session sediment.mirror.session
---@return sediment.mirror.audit
function Audit.new(session)
  return setmetatable({ session = session, echoes = {}, count = 0, due_ms = 0 }, Audit)
end

local function digest_of(key, value) return core.digest("", { { key = key, value = value } }) end

local function name_of(self, key, value, timestamp)
  if self.by_key then return key or "" end
  return ("%s%.0f"):format(digest_of(key, value), timestamp)
end

--- Call with all records that are read, in order.
---@param p integer
---@param records any a record buffer
---@param is_echo table<integer, true> by index
function Audit:note(p, records, is_echo)
  local source, target = self.session.source, self.session.target
  if not (next(is_echo) or self.by_key and self.echoes[p]) or not target.source_id then return end
  -- The mirror into such a source has a warning of its own.
  if source.config["message.timestamp.type"] == "LogAppendTime" then return end
  if self.count == 0 then self.by_key = target.config["cleanup.policy"]:find "compact" ~= nil end
  local echoes = self.echoes[p] or {}
  self.echoes[p] = echoes
  for i = 1, #records do
    if is_echo[i] then
      local record = records:record(i)
      local key, value, timestamp = record.key, record.value, record.timestamp
      self.count = self.count + 1
      echoes[name_of(self, key, value, timestamp)] = {
        offset = record.offset, timestamp = timestamp, digest = digest_of(key, value),
        -- Mirrors write tombstones of their own, and a cluster changes timestamps below 1.
        is_explained = not value or timestamp <= 1,
      }
    elseif self.by_key then
      echoes[name_of(self, records:record(i).key)] = nil
    end
  end
end

local function search(self, p, echoes)
  local target, since_ms, left = self.session.target, math.huge, 0
  for _, echo in pairs(echoes) do
    if self.by_key or not echo.is_explained then
      since_ms, left = math.min(since_ms, echo.timestamp), left + 1
    end
  end
  if left == 0 then return end
  target:scan_uncommitted(p, function(_, key, value, timestamp, headers)
    self.session.pace(record_size(key, value, headers))
    local echo = echoes[name_of(self, key, value, timestamp)]
    if echo and self.by_key then
      local is_equal = digest_of(key, value) == echo.digest
      echo.is_crossed = not is_equal and target:is_ours(headers)
      echo.is_explained = echo.is_explained or is_equal or timestamp > echo.timestamp
    elseif echo and not echo.is_explained then
      echo.is_explained, left = true, left - 1
    end
    return left == 0
  end, since_ms)
end

-- The time up to which the target may have deleted records without a trace.
local function cleaned_until(self, p)
  local target, ms = self.session.target, 0
  if must(target.log:earliest(p)) > 0 then
    ms = math.huge
    target:scan_uncommitted(p, function(_, _, _, timestamp)
      ms = timestamp
      return true
    end)
  end
  return math.max(ms, self.by_key and target:now() - target.config["delete.retention.ms"] or 0)
end

local function report(self, name, text, places)
  if places[1] then self.session.warn(name, text:format(#places, places[1])) end
end

--- Call after each step.
---@param is_over boolean the pass has ended, so the target has all that was read
function Audit:check(is_over)
  local session, began_ms = self.session, core.monotonic_ms()
  local is_due = is_over and (session.is_awaited or began_ms >= self.due_ms)
  local is_full = not self.by_key and self.count >= MOST_ECHOES
  if self.count == 0 or not (is_due or is_full) then return end
  local crossed, unsent = {}, {}
  for p, echoes in pairs(self.echoes) do
    search(self, p, echoes)
    local cleaned_ms
    for _, echo in pairs(echoes) do
      local list = echo.is_crossed and crossed
      if not (list or echo.is_explained) then
        cleaned_ms = cleaned_ms or cleaned_until(self, p)
        list = echo.timestamp > cleaned_ms and unsent
      end
      if list then
        table.insert(list, ("%s-%d@%.0f"):format(session.source.log.name, p, echo.offset))
      end
    end
  end
  report(self, "crossed", CROSSED, crossed)
  report(self, "unsent", UNSENT, unsent)
  local now = core.monotonic_ms()
  self.echoes, self.count = {}, 0
  self.due_ms = now + math.max(PAUSE_MS, PAUSE_FACTOR * (now - began_ms))
end

return Audit
