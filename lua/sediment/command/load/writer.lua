-- Writes the changes of a load. Each row reaches the table's file with its record, since a reader
-- would have to wait for any backlog, or hold it in memory. There are two exceptions, whose rows
-- the table reads from the log afterward: those for a cluster, and those of a new table.
local Sender = require "sediment.command.produce.sender"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local target = require "sediment.command.load.target"

local writer = { ROWS_PER_STEP = 4096 }

local must = errors.must

---@param state sediment.table
---@param key string
---@param value? string nil for a deletion
local function put(state, key, value)
  if value then must(state:put(key, value)) else must(state:delete(key)) end
end

--- A broker applies max.message.bytes to a whole batch, while the load has checked only each row.
---@param state table
---@return sediment.sender?
local function new_sender(state)
  if check.is_local(state.topic) then return nil end
  local limit = must(state.topic:config())["max.message.bytes"]
  return Sender.new(state.store, state.topic, { count = 0 }, limit)
end

--- Appends all entries, and returns once a cluster has acknowledged them.
---@param spool sediment.spool
---@param state table the shared table, with its internal fields
---@param sender? sediment.sender
---@param on_step fun(rows: integer)
---@param is_bulk_build boolean
local function append_all(spool, state, sender, on_step, is_bulk_build)
  local options = {}
  local send = sender and function(key, value, partition)
    options.partition = partition
    sender:send(key, value, options)
  end
  local function put_now(key, value) put(state, key, value) end
  local update = not is_bulk_build and function() must(state:update()) end
  spool:rewind()
  repeat
    local map = target.map_of(state)
    local count = core.write_rows(spool.lists, map, writer.ROWS_PER_STEP, put_now, send, update)
    if sender then sender:poll(0) end
    on_step(count)
  until count < writer.ROWS_PER_STEP
  if sender then sender:finish() end
end

---@param state table
---@param key string
---@param value? string
---@return boolean
local function has_won(state, key, value)
  if value then return state:find(key) == value end
  for _, version in ipairs(state:versions_of(key)) do
    if version.value then return false end
  end
  return true
end

--- Another writer may have put a key into another partition meanwhile. Such a key is written again
--- by the table, which repeats a record until it wins in all partitions.
---@param spool sediment.spool
---@param state table
local function settle_partitions(spool, state)
  if state.partitions == 1 then return end
  spool:rewind()
  core.each_contested(spool.lists, target.map_of(state), function(key, value)
    if not has_won(state, key, value) then put(state, key, value) end
  end)
end

--- A file that is built from the log, with one sort, costs a fraction of one that grows key by key.
--- Only the file of a table that the load has created is dropped for that, since no program had it.
---@param state table
---@param appended integer records that the file lacks
local function drop_empty_file(state, appended)
  local map = target.map_of(state)
  if not map or appended < writer.ROWS_PER_STEP then return end
  local keys, _, build = map:count()
  if keys == 0 then must(map:discard(true, build, "")) end
end

--- The deletions follow the durable rows, so that a row whose key has changed is never absent. Each
--- flush also covers what an interrupted load has written, which now counts as unchanged.
---@param changes sediment.load.changes
---@param state sediment.table
---@param topic sediment.topic
---@param advance function of a meter
---@param is_untouched boolean the load has created the table, which is still empty
function writer.write(changes, state, topic, advance, is_untouched)
  local done, total = 0, changes.added + changes.changed + changes.deleted
  local sender = total > 0 and new_sender(state) or nil
  local is_bulk_build = is_untouched and not sender
  local function on_step(rows)
    done = done + rows
    if rows > 0 then advance(done, total, "writing") end
  end
  local function show_appended() errors.catch(state.update, state) end
  for _, spool in ipairs { changes.puts, changes.deletions } do
    local before = done
    errors.undo_on_failure(show_appended, append_all, spool, state, sender, on_step, is_bulk_build)
    if done > before then
      if is_bulk_build then drop_empty_file(state, done - before) end
      must(state:update())
      settle_partitions(spool, state)
    end
    must(topic:flush())
  end
end

return writer
