-- sediment.open: chooses the backend by the path, and the classes by the scheduler.
local lazy = require "sediment.base.lazy"

local Scheduler = lazy.require "sediment.scheduler"
local address = require "sediment.base.address"
local check = require "sediment.base.check"
local local_api = require "sediment.api.local"
local opened = require "sediment.api.opened"
local times = require "sediment.base.times"
local registry = lazy.require "sediment.registry"

local NO_CLUSTERS = "%s: stores on a Kafka cluster need the module sediment.kafka, which is "
  .. "missing or does not load: install librdkafka (Debian: librdkafka1), and build with "
  .. "librdkafka-dev, or install the rock sediment-kafka (%s)"

-- The C module is tried first, because LuaJIT never retries a Lua module that has failed to load.
local function load_cluster_api(path)
  local found, why = pcall(require, "sediment.kafka.core")
  if found then found, why = pcall(require, "sediment.kafka") end
  if found then return why end
  why = tostring(why):gsub("not found:.*", "not found"):gsub("%s+", " ")
  return nil, NO_CLUSTERS:format(path, why), "unsupported"
end

local function open_plain(api, path, options, given)
  local store, message, code = api.open(path, check.copy_with(options, "registry"))
  if not store then return nil, message, code end
  registry.attach(store, given)
  return opened.note(path, options, store)
end

-- Only the first result counts, so a clock that starts at 0 can run on.
local function check_clock(options)
  if type(options) ~= "table" or type(options.clock) ~= "function" then return end
  local problem = times.problem("clock", (options.clock()))
  if problem then check.refuse("open", 2, problem, 0) end
end

local function open(host_scheduler, ...)
  local path, options = ...
  local wrong = address.wrong(path)
  if wrong then check.refuse("open", 1, "path: " .. wrong, 0) end
  local api, message, code = local_api --[[@as table?]], nil, nil
  if address.is_cluster(path) then api, message, code = load_cluster_api(path) end
  if not api then return nil, message, code end
  check_clock(options)
  local_api.bind()
  local option = type(options) == "table" and options.scheduler or nil
  local given = nil
  if type(options) == "table" then given = options.registry end
  wrong = given ~= nil and registry.problem(given) or nil
  if wrong then check.refuse("open", 2, wrong, 0) end
  if not (option or host_scheduler) or type(path) ~= "string" then
    if given then return open_plain(api, path, options, given) end
    return opened.note(path, options, api.open(...))
  end
  if option and host_scheduler then
    check.refuse("open", 2, 'scheduler: this module has its own; use require "sediment"', 0)
  end
  if given then options = check.copy_with(options, "registry") end
  local handle = {
    registry = given and registry.state(given) or {},
    path = path, options = option and check.copy_with(options, "scheduler") or options,
    scheduler = host_scheduler or Scheduler.from_option(option), owns_scheduler = option ~= nil,
  }
  local guard = handle.scheduler.host.guard
  if guard then return guard("open", api.open_handle, handle) end
  return api.open_handle(handle)
end

--- Returns the function `open` of a module, whose stores all use `scheduler` if it is given.
---@param scheduler? sediment.scheduler
---@return function
return function(scheduler)
  return function(...) return check.relay_function("open", pcall(open, scheduler, ...)) end
end
