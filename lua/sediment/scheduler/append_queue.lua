-- The appends that have yielded before writing their records, because a thread must first sync
-- (local/first_use.lua). Records keep the order of the calls, so every other write checks this
-- queue, which is nearly always empty, and first makes the appends to its partitions.
local core = require "sediment.core"
local tasks = require "sediment.scheduler.tasks"

---@class sediment.queued_append
---@field life table the state of its store
---@field topic_id string
---@field partitions table<integer, true> those that it may write to
---@field is_ready fun(self: sediment.queued_append): boolean whether `make` would not sync
---@field make fun(self: sediment.queued_append) must not yield or raise
---@field is_made? boolean

--- Its array part has the appends of all stores, oldest first.
local queue = {}

local function make(append)
  append:make()
  append.is_made = true
end

local function oldest(life)
  for i, append in ipairs(queue) do
    if append.life.path == life.path then return append, i end
  end
end

-- Whichever coroutine wakes first appends for all. Returns whether the store has any left.
local function advance(life, may_block)
  while true do
    local append, i = oldest(life)
    if not append or not (may_block or append:is_ready()) then return append ~= nil end
    make(table.remove(queue, i))
  end
end

local function await(life, append)
  local since_ms = core.monotonic_ms()
  while not append.is_made and advance(life, not life.scheduler:can_yield()) do
    if not append.is_made then tasks.pause(life.scheduler, since_ms) end
  end
end

--- Whether any append to this store is waiting.
---@param life table
---@return boolean
function queue.has_any(life) return oldest(life) ~= nil end

--- Returns once the append is made.
---@param append sediment.queued_append
function queue.add(append)
  local life = append.life
  local is_first = not oldest(life)
  queue[#queue + 1] = append
  -- A host may drop the caller's coroutine, and its record must not appear long afterwards.
  if is_first then life.scheduler:spawn(function() await(life, {}) end, nil) end
  local ok, failure = pcall(await, life, append)
  if ok then return end
  for i = #queue, 1, -1 do -- The host has cancelled the caller.
    if queue[i] == append then table.remove(queue, i) end
  end
  error(failure, 0)
end

--- Returns once the store's appends so far are made. It yields where it can.
---@param life table
function queue.await_all(life)
  for i = #queue, 1, -1 do
    if queue[i].life.path == life.path then return await(life, queue[i]) end
  end
end

--- Makes them at once, and syncs on this thread if they need it.
---@param life table
function queue.finish(life) advance(life, true) end

local function overlaps(some, others)
  for p in pairs(some) do
    if others[p] then return true end
  end
  return false
end

--- The same for only the appends that must precede a write to these partitions.
---@param topic_id string
---@param partitions table<integer, true> is changed
function queue.finish_before(topic_id, partitions)
  local due = {}
  for i = #queue, 1, -1 do
    if queue[i].topic_id == topic_id and overlaps(queue[i].partitions, partitions) then
      for p in pairs(queue[i].partitions) do partitions[p] = true end
      due[#due + 1] = table.remove(queue, i)
    end
  end
  for i = #due, 1, -1 do make(due[i]) end
end

return queue
