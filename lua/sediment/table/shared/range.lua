-- Reads a shared table in the order of its keys. The position is the last key, so a walk continues
-- in whichever file or overlay is current, and each value is read when its turn comes.
local compiled = require "sediment.topic.compiled"
local deadlines = require "sediment.table.rules.deadlines"
local errors = require "sediment.base.errors"
local less = require("sediment.table.shared.sorted_keys").less

local range = {}

local INCLUSIVE, REVERSE, SCAN = 1, 2, 4 -- csrc/table/cursor.h
local REPAIRS, UNLIMITED = 10, 1000000

---@class sediment.table.walk
---@field start string|false the last key, or where to begin
---@field stop string|false exclusive, but inclusive in reverse
---@field flags integer
---@field left number how many more keys to return
---@field cursor userdata|false
---@field source any the map or overlay that the cursor was made for
---@field removals integer|false the overlay's, at that time
---@field ahead? string|false with an overlay: the file's next key, or false if it has none

local function flags_of(reverse, inclusive)
  local flags = 0
  if reverse then flags = flags + REVERSE end
  if inclusive then flags = flags + INCLUSIVE end
  return flags
end

local function has(flags, flag) return flags % (2 * flag) >= flag end

local function exclusive(flags) return flags - flags % 2 end -- without INCLUSIVE

-- These functions return the next key, with its value unless the key must be skipped, and its
-- offset and partition. They return nil at the end. They return false if the table must be updated
-- first, and then whether that is because the file has no tree.

local function next_plain(tbl, ...)
  local key, value, offset, p, deadline = tbl.map:next(...)
  if deadline and deadlines.has_passed(tbl, deadline) then return key, nil end
  return key, value, offset, p
end

local function new_next_compiled(ffi)
  local copy_next = compiled.bind("map_next", "int",
    "void *, void *, const char *, int, const char *, int, int, int, void *")
  local Found = ffi.typeof [[struct {
    double offset;
    int partition, key_size, value_size;
    char key[1024], value[8192];
  }]]
  local spare -- It is taken while in use, because a finalizer may read a table too.

  return function(tbl, cursor, start, stop, flags, wanted)
    local found = spare or Found()
    spare = false
    local rc = copy_next(tbl.map, cursor or nil, start or nil, start and #start or 0,
      stop or nil, stop and #stop or 0, flags, wanted, found)
    local key, value
    if rc == 1 then
      key = ffi.string(found.key, found.key_size)
      if found.value_size >= 0 then value = ffi.string(found.value, found.value_size) end
    end
    spare = found
    if rc < 0 then return next_plain(tbl, cursor, start, stop, flags, wanted) end
    return key, value, found.offset, found.partition
  end
end

local next_in_file = compiled.ffi and new_next_compiled(compiled.ffi) or next_plain

--- Whether a walk that merges two lists takes `key` before the other list's next key.
---@param key? string
---@param other? string|false
---@param stop string|false
---@param reverse boolean
---@return boolean
function range.comes_first(key, other, stop, reverse)
  if not key or key == other then return false end
  if stop and less(key, stop) == reverse then return false end
  return not other or less(key, other) ~= reverse
end

-- It returns no value.
local function next_in_overlay(tbl, walk, wanted)
  local overlay, flags = tbl.source, walk.flags
  local reverse = has(flags, REVERSE)
  if walk.ahead == nil and overlay.base then
    local key, lacks_tree = next_in_file(tbl, walk.cursor, walk.start, walk.stop, flags, wanted)
    if key == false then return false, lacks_tree end
    walk.ahead = key or false
  end
  local key, ahead = overlay.sorted:next(walk.start, reverse, has(flags, INCLUSIVE)), walk.ahead
  if range.comes_first(key, ahead, walk.stop, reverse) then return key end
  if not ahead then return nil end
  walk.ahead = nil
  return ahead
end

local function new_cursor(tbl) return tbl.map and tbl.map:cursor() end

local function restart(tbl, walk)
  local source = tbl.source
  walk.source, walk.removals = source, source and source ~= tbl.map and source.removals
  walk.cursor, walk.ahead = walk.left > 1 and new_cursor(tbl), nil
end

-- A key that has left an overlay may have entered the file after the cursor was filled.
local function candidate(tbl, walk)
  local source, wanted = tbl.source, math.min(walk.left, UNLIMITED)
  if not source then return false end
  local has_lost_keys = walk.removals and walk.removals ~= source.removals
  if walk.source ~= source or has_lost_keys then restart(tbl, walk) end
  if source ~= tbl.map then return next_in_overlay(tbl, walk, wanted) end
  local key, value, offset, p =
    next_in_file(tbl, walk.cursor, walk.start, walk.stop, walk.flags, wanted)
  return key, value, offset, p
end

local function check_open(tbl)
  if tbl.closed then error("use after close: the table is closed", 4) end
  if tbl.life.closed then error("use after close: the store is closed", 4) end
end

-- If the file cannot get its tree now, as on a full disk, the walk does without.
local function repair(tbl, walk, lacks_tree)
  for _ = 1, REPAIRS do
    local done, message, code = tbl.catch_up(tbl, lacks_tree)
    if not lacks_tree then errors.must(done, message, code) end
    if lacks_tree and not has(walk.flags, SCAN) then walk.flags = walk.flags + SCAN end
    check_open(tbl)
    local key, value, offset, p = candidate(tbl, walk)
    if key ~= false then return key, value, offset, p end
    lacks_tree = value
  end
  errors.fail("corrupt", "the table " .. tbl.name .. " is corrupt after each rebuild")
end

-- The usual path has no loop and no tail call, either of which can abort LuaJIT's traces.
local function step(tbl, walk, is_key_only)
  if walk.left == 0 then return nil end
  check_open(tbl)
  local key, value, offset, p = candidate(tbl, walk)
  if key == false then key, value, offset, p = repair(tbl, walk, value) end
  if not key then
    walk.left = 0
    return nil
  end
  walk.start, walk.flags = key, exclusive(walk.flags)
  if is_key_only then return key end
  if walk.source ~= tbl.map then
    value = tbl.find(tbl, key, true)
  elseif value and tbl.decode then
    value = tbl.decode(value, key, p, offset)
  end
  if value == nil then
    walk.cursor = walk.cursor or new_cursor(tbl)
    return step(tbl, walk)
  end
  walk.left = walk.left - 1
  return key, value
end

---@return sediment.table.walk
local function new_walk(tbl, start, stop, flags, limit)
  local walk = {
    start = start, stop = stop, flags = flags, left = limit, cursor = false, source = false,
    removals = false, ahead = false,
  }
  restart(tbl, walk)
  return walk
end

---@param tbl table
---@param start string|false
---@param stop string|false
---@param reverse boolean?
---@param inclusive boolean whether `start` itself may be returned
---@param limit number
---@return (fun(): string?, any), sediment.table.walk
function range.iterator(tbl, start, stop, reverse, inclusive, limit)
  local walk = new_walk(tbl, start, stop, flags_of(reverse, inclusive), limit)
  return function()
    local key, value = step(tbl, walk)
    return key, value
  end, walk
end

--- Without a compiler, the iterator of a local kv is a C function, which takes the next key if the
--- table is current and the key is live. It leaves any other step to `general`.
---@param tbl table
---@param walk sediment.table.walk
---@param general fun(): string?, any
---@return fun(): string?, any
function range.with_short_path(tbl, walk, general)
  local map, cursor, decode = tbl.map, walk.cursor, tbl.decode
  if not (tbl.kv and tbl.direct) then return general end
  if not cursor or walk.source ~= map or not map.iterator then return general end
  local function general_step(has_stepped, last_key, left)
    if has_stepped then
      walk.start, walk.left, walk.flags = last_key, left, exclusive(walk.flags)
    end
    local key, value = general()
    local is_usual = walk.cursor == cursor and walk.source == map and tbl.decode == decode
    return key, value, is_usual and walk.left
  end
  return map:iterator(cursor, walk.stop, walk.start, general_step, decode, walk.flags, walk.left)
end

--- As `iterator` for keys alone, which include expired ones and may include deleted ones.
---@param tbl table
---@param start string|false
---@param stop string|false
---@param reverse boolean
---@param inclusive boolean
---@return fun(): string?
function range.keys(tbl, start, stop, reverse, inclusive)
  local walk = new_walk(tbl, start, stop, flags_of(reverse, inclusive), math.huge)
  return function() return (step(tbl, walk, true)) end
end

--- Returns the first key from `start` on. The usual case allocates only its results.
---@param tbl table
---@param start string
---@param reverse boolean
---@return string? key
---@return any value
function range.nearest(tbl, start, reverse)
  local direction = reverse and REVERSE or 0
  if tbl.source and tbl.source == tbl.map then
    local key, value, offset, p = next_in_file(tbl, false, start, false, direction + INCLUSIVE, 1)
    if key == nil then return nil end
    if key then
      if value and tbl.decode then value = tbl.decode(value, key, p, offset) end
      if value ~= nil then return key, value end
      return step(tbl, new_walk(tbl, key, false, direction, 1))
    end
  end
  return step(tbl, new_walk(tbl, start, false, direction + INCLUSIVE, 1))
end

--- Whether reading in order is cheaper than scanning.
---@param tbl table
---@return boolean
function range.is_indexed(tbl)
  local source = tbl.source
  if not (tbl.ordered and source) then return false end
  local is_private = source ~= tbl.map and not source.base
  return is_private or tbl.map:is_ordered()
end

return range
