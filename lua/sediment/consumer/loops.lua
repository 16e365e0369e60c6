-- Keeps a loop from committing the record at which an earlier one with `commit_every` was left.
-- After a break or an error, only the program knows whether it has processed that record.
local usage = require "sediment.base.usage"

local loops = {}

local LEFT_EARLY = "records: the previous loop with commit_every has not ended, so its last record "
  .. "may be unprocessed; call consumer:commit() to accept that record, or seek back to it"

---@class sediment.consumer.loop
---@field is_in_body boolean it has returned a record, and has not been asked for the next one

--- Returns the state of a new loop, which its iterator keeps current.
---@param backend { loop?: sediment.consumer.loop }
---@param every? integer
---@return sediment.consumer.loop
function loops.begin(backend, every)
  if backend.loop and backend.loop.is_in_body then usage.raise(LEFT_EARLY) end
  if not every then return { is_in_body = false } end
  backend.loop = backend.loop or { is_in_body = false }
  return backend.loop
end

--- Call it when the program commits.
---@param backend { loop?: sediment.consumer.loop }
function loops.note_commit(backend)
  if backend.loop then backend.loop.is_in_body = false end
end

--- Takes the results of the program's seek, and returns them.
---@param backend { loop?: sediment.consumer.loop }
---@param done? any
---@return any ...
function loops.note_seek(backend, done, ...)
  if done then loops.note_commit(backend) end
  return done, ...
end

return loops
