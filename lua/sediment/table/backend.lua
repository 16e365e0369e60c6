-- The contract between state tables and a log. The adapters are local/table.lua and
-- kafka/table/log.lua. A table asks its adapter what it can do, never which one it is.
local failures = require "sediment.table.update.failures"

local backend = {}

--- Offsets that no transaction straddles. A round reads up to them.
---@class sediment.table.cut
---@field [integer] integer where to stop in partition index - 1; absent to read to the end
---@field log_ends? integer[] the log ends at that time, if they can lie past the cut
---@field taken_ms? number by the monotonic clock

--- The functions report a failure as nil, message, code.
---@class sediment.table.log
---@field has_conditional_append boolean `append` honors `since`
---@field waits_on_network boolean any call can block or yield, and the table can close meanwhile
---@field pins_topic boolean a handle never reads a later topic of the same name
---@field reports_compaction boolean `bounds` has an exact purge floor and cleaned end
---@field has_views? boolean jobs can keep views in its store
---@field view_may_fail? fun(topic: any): boolean with `has_views`; false if all its reads are right
---@field life fun(store: any): { closed: boolean }
---@field now fun(store: any): integer
---@field open_topic fun(store: any, name: string): ...
---@field partitioner fun(topic: any): string
--- The log start, log end, purge floor and cleaned end.
---@field bounds fun(topic: any, p: integer, read_at?: number): ...
--- A number that changes with any bound, or false if there is no cheap one.
---@field bounds_sum fun(topic: any): integer|false
--- A count that rises when keys are removed without tombstones, if the log can do that.
---@field key_removals? fun(topic: any): integer?, string?, string?
---@field is_current fun(map: any): boolean false unless a cheap check shows that it lacks nothing
---@field check_topic fun(topic: any): ... true unless a cheap check shows that it is gone
---@field ends fun(topic: any, count: integer): ... the log ends, with open transactions
--- The configs and their version, unless that is the given one. It makes no request.
---@field changed_config fun(topic: any, version: any): table?, any
--- Returns false if the number of partitions has changed. `shown(p)` is the published position.
--- With `may_omit`, the cut is empty if reading to the end is just as atomic. It may also raise.
---@field cut fun(tbl: table, count: integer, shown: function, may_omit?: boolean): ...
--- Whether a round that began at `positions` and failed must hide the records that it has applied.
---@field hides_partial_round fun(tbl: table, positions: table, has_raised?: boolean): boolean
--- Stops before `to`. With `latest`, it returns only the last record of each key.
--- It may call a sixth argument each second while it waits for the network. A seventh is a longer
--- timeout (update/fetch_timeout.lua), which only a log with `timeout_ms` gets.
---@field reader fun(topic: any, p: integer, from: integer, latest: boolean, to?: integer, ...): ...
--- Takes tbl, key, value, options, since and a preferred partition; returns as core.table_append.
---@field append function
--- Needed without `has_conditional_append`. Takes tbl, key, value, options, a deadline and a
--- partition; appends a tombstone with that time and then the value, and returns its offset.
---@field replace? function
--- The list has a topic, a partition and an offset for each place to wait at.
---@field wait_any fun(list: table, timeout_ms: number, tbl: table): ...
---@field map_open fun(topic: any): ... the file of a shared table
---@field update_shared fun(tbl: table, finish: boolean): ... applies new records to that file
---@field direct table|false short paths for writes to that file (shared/direct_calls.lua)
---@field read_at? fun(tbl: table, read_ms: integer): number needed without `reports_compaction`
--- Needed with `waits_on_network`. It changes when this process writes to the topic.
---@field own_writes? fun(name: string): integer
--- The id that the topic of that name has now, in hexadecimal, or false. Without `pins_topic`.
---@field topic_id? fun(topic: any): ...
---@field count_partitions? fun(topic: any): ... if that needs no request
---@field saved_topic_id? fun(tbl: table, build: integer): string? of a shared table's file
---@field save_topic_id? fun(tbl: table, build: integer, id: string): ...
--- For update/idle_poller.lua, where updates cost traffic.
---@field survey? fun(topic: any, since_ms: integer): sediment.table.survey?, string?, string?
---@field timeout_ms? fun(store: any): integer
---@field load? function fills an empty in-memory table in bulk
---@field snapshot_open? function see memory/snapshot/init.lua
---@field snapshot_begin? function

local CAPABILITIES = {
  "has_conditional_append", "waits_on_network", "pins_topic", "reports_compaction",
}
local FUNCTIONS = {
  "life", "now", "open_topic", "partitioner", "bounds", "bounds_sum", "cut", "hides_partial_round",
  "reader", "append", "wait_any", "map_open", "update_shared", "is_current", "ends",
  "changed_config", "check_topic",
}

local function expect(log, names, kind)
  for _, name in ipairs(names) do
    if type(log[name]) ~= kind then error("the log adapter lacks the " .. kind .. " " .. name) end
  end
end

--- Raises an error if the adapter lacks something that a table with these options needs.
---@param log sediment.table.log
---@param options table
function backend.check(log, options)
  expect(log, CAPABILITIES, "boolean")
  expect(log, FUNCTIONS, "function")
  if not log.reports_compaction then expect(log, { "read_at" }, "function") end
  if not log.has_conditional_append then expect(log, { "replace" }, "function") end
  if options.snapshot_name then expect(log, { "snapshot_open", "snapshot_begin" }, "function") end
end

--- As `log.bounds`, but raises its failure.
---@param tbl table
---@param p integer
---@param read_at? number
---@return integer start, integer log_end, integer purge_floor, integer|false cleaned_end
function backend.bounds(tbl, p, read_at)
  local start, log_end, floor, cleaned_end = tbl.log.bounds(tbl.topic, p, read_at)
  if not start then failures.fail(floor, log_end) end
  return start, log_end, floor, cleaned_end
end

--- Whether the table or its store is closed.
---@param tbl table
---@return boolean
function backend.is_closed(tbl) return tbl.closed or tbl.life.closed end

---@return nil, string, string
function backend.closed() return nil, "the table was closed during the update", "closed" end

local function finish_call(tbl, ok, ...)
  if backend.is_closed(tbl) then return backend.closed() end
  if ok then return ... end
  error(..., 0)
end

--- Calls `f(tbl, ...)`, which must run no callback of the program. If another coroutine closes
--- the table while `f` waits for the network, `f` raises an error. That becomes the code `closed`.
---@param tbl table
---@param f function
---@return any ...
function backend.unless_closed(tbl, f, ...)
  if not tbl.log.waits_on_network then return f(tbl, ...) end
  return finish_call(tbl, pcall(f, tbl, ...))
end

--- Returns `log.key_removals`, or 0 if the log has none. It raises a failure.
---@param tbl table
---@return integer
function backend.key_removals(tbl)
  if not tbl.log.key_removals then return 0 end
  return failures.must(tbl.log.key_removals(tbl.topic))
end

return backend
