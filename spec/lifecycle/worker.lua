-- A process that uses the store. It reads requests from stdin and calls the `remote` functions of
-- the operation files, so the driver itself never loads the code under test.
local crash = require "lifecycle.crash"
local operations = require "lifecycle.operations"
local sediment = require "sediment"
local wire = require "lifecycle.wire"

local worker = { stores = {}, tables = {}, mirrors = {} }

--- Raises the failure of a call that returns nil, message, code.
function worker.must(result, ...)
  if result then return result, ... end
  local message, code = ...
  error({ message = message, code = code }, 0)
end

-- The background thread enables the fast paths. It must not clean, or histories would not repeat.
local IDLE = {
  log_cleaner_enable = false, log_initial_task_delay_ms = "1000d",
  log_retention_check_interval_ms = "1000d",
}

function worker.open(readonly, scheduler)
  return worker.must(sediment.open("store", {
    readonly = readonly, background = not worker.now and not readonly,
    clock = worker.now and function() return worker.now end,
    options = not worker.now and IDLE or nil, scheduler = scheduler,
  }))
end

--- The process's handle, which stays open between requests.
function worker.store(readonly, scheduler)
  local mode = (readonly and "readonly" or "writable") .. (scheduler and " scheduled" or "")
  worker.stores[mode] = worker.stores[mode] or worker.open(readonly, scheduler)
  return worker.stores[mode]
end

function worker.topic(name) return worker.must(worker.store():topic(name)) end

--- Calls f with a handle of its own, and closes that.
function worker.using(path, readonly, f)
  local store = worker.must(sediment.open(path, { readonly = readonly, background = false }))
  local ok, result = pcall(f, store)
  worker.must(store:close())
  if not ok then error(result, 0) end
  return result
end

function worker.reply(reply)
  io.write(wire.encode(reply), "\n")
  io.flush()
end

for line in io.lines() do
  local request = wire.decode(line)
  worker.now = request.now
  if request.crash then crash.after(request.crash) end
  local ok, result = pcall(operations.remote[request.name], worker, request.arguments)
  crash.cancel()
  if ok then
    worker.reply { result = result == nil or result }
  elseif type(result) == "string" then
    worker.reply { code = "raised", message = result }
  else
    worker.reply { code = result.code or "raised", message = result.message }
  end
end
