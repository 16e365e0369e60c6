-- The keys of the records that are leased. The state's table has the leases among all retries, so
-- this follows its log instead of scanning it for each take.
local Reader = require "sediment.queue.state.reader"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local layout = require "sediment.queue.state.layout"

local running_keys = {}

local MOST_BEHIND = 2000 -- A scan is cheaper than reading more records.

---@class sediment.queue.leases
---@field reader sediment.queue.reader of the state's log
---@field offset integer up to which that is applied
---@field cleaned integer its cleaned end at the last scan
---@field by_token table<string, string|table<string, true>> a task's value, or its records' keys

local function lease_text(key, text)
  if key:sub(1, 1) ~= layout.TASKS or key:sub(-1) == layout.WAITING then return nil end
  return text
end

local function can_follow(leases, start, log_end, cleaned)
  if not leases or leases.cleaned ~= cleaned then return false end
  return leases.offset >= math.max(start, log_end - MOST_BEHIND) and leases.offset <= log_end
end

local function scan(state, offset, cleaned)
  local by_token = state:map_tasks(layout.TASKS, lease_text)
  local reader = Reader.new(state.table.topic, state.name, 0)
  if state.leases then state.leases.reader:close() end
  state.leases = { reader = reader, offset = offset, cleaned = cleaned, by_token = by_token }
end

local function update(state)
  local start, log_end, _, cleaned = errors.must_all(core.bounds(state.table.topic, 0))
  if not can_follow(state.leases, start, log_end, cleaned) then scan(state, log_end, cleaned) end
  local leases = state.leases --[[@as sediment.queue.leases]]
  local reader, index = leases.reader, 0
  reader:seek(leases.offset, cleaned)
  while leases.offset < log_end do
    local record = errors.must(reader:peek(index))
    if not record then break end
    leases.by_token[record.key] = lease_text(record.key, record.value)
    leases.offset, index = record.offset + 1, index + 1
  end
  return leases.by_token
end

local function keys_in(text)
  local keys = {}
  for _, record in ipairs(layout.decode_task(text, "")) do
    if record.key then keys[record.key] = true end
  end
  return keys
end

--- Whether a lease that has not ended has a record with the key.
---@param state sediment.queue.state
---@param key string
---@param now integer
---@return boolean
function running_keys.has(state, key, now)
  local by_token = update(state)
  for token, keys in pairs(by_token) do
    if type(keys) == "string" then
      keys = keys_in(keys)
      by_token[token] = keys
    end
    if keys[key] and layout.due_of(layout.TASKS, token) > now then return true end
  end
  return false
end

return running_keys
