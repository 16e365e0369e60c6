-- Lets a queue or a job work on a disk with little free space, or none. Their transactions leave
-- superseded records in the journal and in the logs of their tables, faster than maintenance
-- removes them. On a full disk they borrow the work share of the reserve (csrc/log/reserve.h).
--
-- A topic is shrunk once those records take an eighth of the free space, or 8 MiB in a queue's
-- state: this rolls the topic, empties the journal, compacts and unlinks, on a thread where it can.
-- The journal limits itself to the same fraction.
local Scheduler = require "sediment.scheduler"
local core = require "sediment.core"
local retention_groups = require "sediment.topic.retention_groups"
local tasks = require "sediment.scheduler.tasks"

local space = {}

local OFFSETS_TOPIC = "__consumer_offsets"
local TABLE_ROOM = 1024 * 1024
local ROOM_PARTS = 8 -- Superseded records may take one of them, and a commit half as much.

-- What is known about a table's topic: the `task` that shrinks it, and `left` after a failure.
local progress = setmetatable({}, { __mode = "k" })

-- A failure is not reported here, because the write that needs the space reports it.
local function shrink(life, topic, purges)
  local scheduler = Scheduler.of(life)
  if not scheduler:can_yield() then return core.shrink_topic(topic, purges) end
  local task = core.begin_shrink(topic, purges)
  tasks.finish(scheduler, task)
  return task and task:poll()
end

local function is_closed(tbl) return tbl.closed or tbl.life.closed end

--- Shrinks a table's topic now.
---@param tbl table
function space.shrink(tbl)
  local own = progress[tbl] or {}
  progress[tbl] = own
  tasks.finish(Scheduler.of(tbl.life), own.task)
  if is_closed(tbl) then return end
  local is_shrunk = shrink(tbl.life, tbl.topic, tbl.is_queue)
  if is_closed(tbl) then return end
  local _, closed, active = core.measure_topic(tbl.topic)
  own.left = not is_shrunk and tonumber(closed) and closed + active or nil
end

local function limit_table(tbl, most, room, is_full, has_background)
  local clean, closed, active = core.measure_topic(tbl.topic)
  if not clean then return end
  local own = progress[tbl] or {}
  local limit = math.max(clean / 2, math.min(most, room / ROOM_PARTS))
  local grown = closed + active - 2 * (own.left or 0)
  local has_thread = not is_full and (has_background or Scheduler.of(tbl.life):can_yield())
  if grown >= (has_thread and 2 * limit or limit) then return space.shrink(tbl) end
  if not has_thread or active < limit or own.task and own.task:poll() == false then return end
  progress[tbl], own.task = own, core.begin_shrink(tbl.topic, tbl.is_queue)
end

--- Shrinks a table's topic if it has grown by `most` bytes, or by much of the free space. A thread
--- does that where it can, and the caller waits only if the topic grows by as much again.
---@param store any
---@param tbl table
---@param most number
function space.limit(store, tbl, most) limit_table(tbl, most, core.disk_room(store)) end

--- The same for those of the tables that are open, by the free space alone. It asks for that once.
---@param store any
---@param tables table[]
function space.limit_all(store, tables)
  if not tables[1] or core.life(store).closed then return end
  local room, is_full, has_background = core.disk_room(store)
  for _, tbl in ipairs(tables) do
    if not is_closed(tbl) then limit_table(tbl, math.huge, room, is_full, has_background) end
  end
end

--- How many bytes one commit should write at most.
---@param room number from core.disk_room
---@return number
function space.commit_bytes(room) return room / (2 * ROOM_PARTS) end

-- ---- borrowing ----

local function repay(loan, ok, ...)
  if loan then loan:repay() end
  if not ok then error((...), 0) end
  return ...
end

--- Calls `f` while the work share is released.
---@param store any
---@param f function
---@return ...
function space.borrow(store, f, ...) return repay(core.borrow_space(store), pcall(f, ...)) end

-- Reserving the space again takes most of a loan's time, so a small commit first borrows little.
local function borrow_some(attempt, f, ...)
  local bytes = TABLE_ROOM
  for _, tbl in ipairs(attempt) do
    local file_bytes = tbl.map and not is_closed(tbl) and select(2, tbl.map:count())
    bytes = bytes + (tonumber(file_bytes) or 0)
  end
  return repay(core.borrow_space(attempt.store, bytes), pcall(f, ...))
end

--- Whether retention waits for the group, so that its progress frees the disk.
---@param store any
---@param name string of a topic
---@param group string
---@return boolean
function space.is_awaited(store, name, group)
  local topic = core.peek_topic(store, name)
  return retention_groups.has(topic and topic:config() or {}, group)
end

--- Whether a transaction moves a queue, or a group of retention.groups.
---@param attempt table of local/transaction.lua
---@return boolean
function space.may_borrow(attempt)
  for _, tbl in ipairs(attempt) do
    if tbl.is_queue then return true end
  end
  for _, entry in ipairs(attempt.offsets or {}) do
    for _, commit in ipairs(entry.list) do
      if space.is_awaited(attempt.store, commit.topic, entry.backend.group) then return true end
    end
  end
  return false
end

-- A table file wastes up to a quarter of this, so with less room its records stay in memory.
local function update_file(store, tbl)
  if not tbl.map or is_closed(tbl) or core.disk_room(store) < TABLE_ROOM then return end
  core.expect_space(tbl.map)
  tbl.catch_up(tbl, true)
end

--- Lets a table's file grow after a commit, if it has found the disk full.
---@param attempt table of local/transaction.lua
---@param tbl table
function space.update_table(attempt, tbl)
  if is_closed(tbl) or not space.may_borrow(attempt) then return end
  borrow_some(attempt, update_file, attempt.store, tbl)
end

local function commit_and_update(attempt, sync)
  attempt.buffer:use_loan()
  local done, message, code, outcome = attempt:commit(sync, true)
  for _, tbl in ipairs(attempt) do update_file(attempt.store, tbl) end
  return done, message, code, outcome
end

--- Repeats a commit that has found the disk full.
---@param attempt table of local/transaction.lua
---@param sync? boolean
---@return boolean?, string?, string?, string?
function space.commit(attempt, sync)
  local store, life = attempt.store, attempt.life
  local done, message, code, outcome = borrow_some(attempt, commit_and_update, attempt, sync)
  if code ~= "disk_full" or outcome or life.closed then return done, message, code, outcome end
  done, message, code, outcome = space.borrow(store, commit_and_update, attempt, sync)
  if code ~= "disk_full" or outcome then return done, message, code, outcome end
  for _, tbl in ipairs(attempt) do
    if not is_closed(tbl) then space.shrink(tbl) end
  end
  local offsets = not life.closed and core.peek_topic(store, OFFSETS_TOPIC)
  if offsets then shrink(life, offsets, false) end
  if life.closed then return nil, message, code end
  return space.borrow(store, commit_and_update, attempt, sync)
end

return space
