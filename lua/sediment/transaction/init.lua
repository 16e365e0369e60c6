-- store:transaction for both backends: the object `tx`, and running its function until it commits.
local check = require "sediment.base.check"
local class = require "sediment.table.class"
local consumer_options = require "sediment.consumer.options"

local transaction = {}

--- One run of the function. It buffers the writes. Methods return true, or nil, message, code.
---@class sediment.transaction.attempt
---@field life table of the store
---@field reads? table what the next attempt may want to know
---@field get fun(self, state: table, key: string): any, any, string? true and the value
---@field write fun(self, state: table, key: string, text: any, options: table?): any, any, string?
---@field append fun(self, topic: any, key: any, value: any, options: table?): any, any, string?
---@field commit_offsets fun(self, backend: table, list: table[]?): any, any, string?
---@field commit fun(self, sync: boolean?): boolean?, any, any, any false after a conflict
---@field is_stale fun(self): boolean whether a key that it has read has changed
---@field close fun(self, is_in_use: boolean) discards what was not committed

---@class sediment.transaction
---@field package attempt sediment.transaction.attempt|false
---@field package failure table|false
---@field package calls integer not returned yet; another coroutine may be suspended in one
local Tx = { __name = "sediment.transaction" }
Tx.__index = Tx

local RETRIES = 1000
local OPTIONS = { retries = "count", sync = "boolean" }
local APPEND = { headers = true, partition = true, timestamp = true, ttl = true }
local DELETE = { headers = true, if_offset = true, if_partition = true, timestamp = true }
local PUT = check.copy_with(DELETE, "ttl", true)

local Failure = { __tostring = function(self) return self.message end }

local function attempt_of(self, method)
  if getmetatable(self) ~= Tx then check.bad_receiver(self, Tx.__name, method, 3) end
  if not self.attempt then error("use after close: the transaction has ended", 3) end
  if self.failure then error(self.failure, 0) end
  self.calls = self.calls + 1
  return self.attempt --[[@as sediment.transaction.attempt]]
end

-- A failure unwinds the function, which has no use for a transaction that cannot commit.
local function must(self, done, result, code)
  self.calls = self.calls - 1
  if done then return result end
  self.failure = setmetatable({ message = result, code = code }, Failure)
  error(self.failure, 0)
end

local function reject(method, argument, problem)
  error(("bad argument #%d to '%s' (%s)"):format(argument, method, problem), 4)
end

local function check_table(method, state)
  local kind = getmetatable(state)
  if type(kind) ~= "table" or kind.__name ~= "sediment.table" then
    reject(method, 1, "sediment.table expected, got " .. check.shown(state))
  end
  if state.closed then error("use after close: the table is closed", 3) end
end

local function check_options(method, argument, options, known)
  if type(options) ~= "table" then
    reject(method, argument, "table of options expected, got " .. type(options))
  end
  for name in pairs(options) do
    if not known[name] then reject(method, argument, check.unknown_option(name, known)) end
  end
end

---@param state sediment.table
---@param key string|number
---@return any value
function Tx:get(state, key)
  local attempt = attempt_of(self, "get")
  check_table("get", state)
  if type(key) ~= "string" then key = class.to_key(key, "get") end
  return (must(self, attempt:get(state, key)))
end

---@param state sediment.table
---@param key string|number
---@param value any
---@param options? sediment.put_options
---@return true
function Tx:put(state, key, value, options)
  local attempt = attempt_of(self, "put")
  check_table("put", state)
  if type(key) ~= "string" then key = class.to_key(key, "put") end
  if options ~= nil then check_options("put", 4, options, PUT) end
  local encode, ok = (state --[[@as table]]).encode, value ~= nil
  if ok and encode then ok, value = pcall(encode, value) end
  if not ok then
    local problem = value and check.bare(value) or "got nil; use delete to remove a key"
    error("bad argument #3 to 'put' (value: " .. problem .. ")", 2)
  end
  must(self, attempt:write(state, key, value, options))
  return true
end

---@param state sediment.table
---@param key string|number
---@param options? sediment.put_options
---@return true
function Tx:delete(state, key, options)
  local attempt = attempt_of(self, "delete")
  check_table("delete", state)
  if options ~= nil then check_options("delete", 3, options, DELETE) end
  must(self, attempt:write(state, class.to_key(key, "delete"), nil, options))
  return true
end

---@param topic sediment.topic
---@param key? string|number
---@param value? string|number
---@param options? sediment.append_options
---@return true
function Tx:append(topic, key, value, options)
  local attempt = attempt_of(self, "append")
  if options ~= nil then check_options("append", 4, options, APPEND) end
  must(self, attempt:append(topic, key, value, options))
  return true
end

---@param consumer sediment.consumer
---@param what? table as for consumer:commit
---@return true
function Tx:commit_offsets(consumer, what)
  local attempt, kind = attempt_of(self, "commit_offsets"), getmetatable(consumer)
  if type(kind) ~= "table" or kind.__name ~= "sediment.consumer" then
    error("bad argument #1 to 'commit_offsets' (sediment.consumer expected, got "
      .. check.shown(consumer) .. ")", 2)
  end
  local object = consumer --[[@as table]]
  if object.closed then error("use after close: the consumer is closed", 2) end
  if not object.backend.group then
    error("commit_offsets: this consumer has no group; give group= to store:consumer", 2)
  end
  local list = what ~= nil and consumer_options.places(what, object.backend:metadata_limit()) or nil
  must(self, attempt:commit_offsets(object.backend, list))
  return true
end

--- Like tx:put or tx:delete, for arguments that are already checked and encoded.
---@param tx sediment.transaction
---@param state table
---@param key string
---@param text? string|number
---@param options? table
function transaction.write(tx, state, key, text, options)
  must(tx, attempt_of(tx, "put"):write(state, key, text, options))
end

--- Returns a faster tx:append for many checked records without options.
---@param tx sediment.transaction
---@param topic sediment.topic
---@return fun(key: any, value: any)
function transaction.appender(tx, topic)
  local attempt = attempt_of(tx, "append") --[[@as table]]
  local append = attempt.appender and attempt:appender(topic)
  must(tx, true)
  if not append then return function(key, value) tx:append(topic, key, value) end end
  return function(key, value)
    attempt_of(tx, "append")
    must(tx, append(key, value))
  end
end

--- Appends records of a record buffer, with their timestamps, to a partition of a local topic.
---@param tx sediment.transaction
---@param ... any the topic, the partition, the buffer, and the indexes of the first and last record
function transaction.append_span(tx, ...)
  must(tx, (attempt_of(tx, "append") --[[@as table]]):append_span(...))
end

--- For a caller that ends the transaction itself, with `finish` or `abort`.
---@param attempt sediment.transaction.attempt
---@return sediment.transaction
function transaction.open(attempt)
  return setmetatable({ attempt = attempt, failure = false, calls = 0 }, Tx)
end

---@param tx sediment.transaction
function transaction.abort(tx)
  local attempt = tx.attempt
  tx.attempt = false
  if attempt then attempt:close(tx.calls > 0) end
end

--- Returns true, false after a conflict, or nil, message, code.
---@param tx sediment.transaction
---@param sync? boolean
---@return boolean?, string?, string?, string? outcome "committed" or "unknown" despite a failure
function transaction.finish(tx, sync)
  local attempt, failure = tx.attempt --[[@as sediment.transaction.attempt]], tx.failure
  tx.attempt = false
  local done, message, code, outcome
  if not failure then
    done, message, code, outcome = attempt:commit(sync)
  elseif failure.code == "conflict" and attempt:is_stale() then
    done = false
  else
    message, code = failure.message, failure.code
  end
  attempt:close(tx.calls > 0)
  return done, message, code, outcome
end

--- The results of a commit that a table does not show. The code is not `busy` or `timeout`, after
--- which a caller would repeat the transaction.
---@param state table
---@param why any
---@return nil, string, string, string
function transaction.lagging(state, why)
  local text = "the transaction was committed, but table %s could not catch up to it: %s"
  return nil, text:format(state.name, tostring(why)), "stale", "committed"
end

local run

-- An error may come from values that never existed together, so it counts only if they did.
local function conclude(begin, store, f, options, left, tx, ok, ...)
  local done, message, code, outcome = false, nil, nil, nil ---@type boolean?, any, any, any
  local attempt = tx.attempt
  local reads = attempt.reads
  if ok or tx.failure and tx.failure == ... then
    done, message, code, outcome = transaction.finish(tx, options.sync)
  else
    local is_stale = attempt:is_stale()
    transaction.abort(tx)
    if not is_stale then error(..., 0) end
  end
  if done then return true, ... end
  if outcome then return nil, message, code, outcome end
  if done == nil then return nil, message, code end
  if left == 0 then return nil, "other writers keep changing the transaction's keys", "conflict" end
  return run(begin, store, f, options, left - 1, reads)
end

function run(begin, store, f, options, left, reads)
  local attempt, message, code = begin(store, (options.retries or RETRIES) - left, reads)
  if not attempt then return nil, message, code end
  local tx = transaction.open(attempt)
  return conclude(begin, store, f, options, left, tx, pcall(f, tx))
end

-- The usual options are recognized without a loop, which would split LuaJIT's trace.
local function is_only_sync(options)
  return type(options) == "table" and type(options.sync) == "boolean" and next(options) == "sync"
    and next(options, "sync") == nil
end

--- The method store:transaction of a backend.
---@param begin fun(store: any, conflicts: integer, reads: table?): any, string?, string?
---@return fun(store: any, f: function, options: table?): ...
function transaction.method(begin)
  return function(store, f, options)
    if type(f) ~= "function" then
      check.refuse("transaction", 1, "function expected, got " .. type(f), 1)
    end
    if not is_only_sync(options) then
      options = check.options("transaction", 2, options, OPTIONS)
    end
    return run(begin, store, f, options, options.retries or RETRIES)
  end
end

return transaction
