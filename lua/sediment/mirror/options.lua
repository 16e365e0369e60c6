-- Checks the options of sediment.mirror, and turns them into its settings. Usage errors are raised
-- without a position.
local Placeholders = require "sediment.changelog.placeholders"
local Scheduler = require "sediment.scheduler"
local address = require "sediment.base.address"
local check = require "sediment.base.check"
local cluster_configs = require "sediment.topic.cluster_configs"
local core = require "sediment.core"
local declared_formats = require "sediment.topic.declared"
local guard = require "sediment.scheduler.guard"
local opened = require "sediment.api.opened"
local registry = require "sediment.registry"

local options = {}

---@class sediment.mirror.side
---@field path string
---@field options table of sediment.open
---@field store? any a local store of the program, to use instead
---@field open? function replaces sediment.open

---@class sediment.mirror.settings
---@field source sediment.mirror.side
---@field target sediment.mirror.side
---@field topic string
---@field target_topic string
---@field name string
---@field source_id? string
---@field accept? string the code of a stop (progress/stops.lua)
---@field dead_letter? string
---@field changelog? "debezium"
---@field placeholder? string
---@field registry? table as the option of `open`
---@field config table of a new target topic
---@field codec? string of a cluster's producer, once the source has had compressed records
---@field linger_ms integer
---@field source_formats? { value?: string, key?: string } declared for a cluster
---@field state_dir? string has the lock if no store is local and writable

local LINGER_MS, LINGER_MAX_MS, NAME_MAX = 250, 60000, 200
local INTERNAL = {
  __consumer_offsets = true, __transaction_state = true, __share_group_state = true,
  __cluster_metadata = true, __sediment_mirrors = true, __sediment_producers = true,
  __sediment_schemas = true,
}
local KNOWN = {
  source = true, target = true, topic = "string", target_topic = "string", source_id = "string",
  name = "string", dead_letter = "string", config = "table", linger_ms = "number",
  source_options = "table", target_options = "table", scheduler = true, changelog = "string",
  registry = "table", placeholder = "string", accept = "string",
}

local function reject(format, ...)
  error("bad argument #1 to 'mirror' (" .. format:format(...) .. ")", 0)
end

--- Returns why a text cannot be a source id or the name of a mirror, or nil.
---@param text string
---@return string?
function options.name_error(text)
  if #text <= NAME_MAX and text:find "^[A-Za-z0-9._-]+$" then return nil end
  local format = "1 to %d letters, digits, '.', '_' or '-' expected, got %s"
  return format:format(NAME_MAX, check.shown(text))
end

--- Returns why a copy or a mirror cannot write to a topic, or nil.
---@param name string
---@return string?
function options.target_error(name)
  return INTERNAL[name] and ("the target's topic %s is internal"):format(check.shown(name)) or nil
end

local function check_types(given)
  local problem = check.options_problem(given, KNOWN)
  if problem then reject("%s", problem) end
  if not given.topic then reject "topic: string expected, got nil" end
end

local function check_names(given)
  for _, name in ipairs { "topic", "target_topic", "dead_letter" } do
    if given[name] and not core.check_topic_name(given[name]) then
      reject("%s: %s is not a topic name", name, check.shown(given[name]))
    end
  end
  for _, name in ipairs { given.target_topic or given.topic, given.dead_letter } do
    local why = options.target_error(name)
    if why then reject("%s", why) end
  end
  for _, name in ipairs { "source_id", "name" } do
    local why = given[name] and options.name_error(given[name])
    if why then reject("%s: %s", name, why) end
  end
end

local function check_values(given)
  local is_valid, problem = pcall(cluster_configs.read_locally, given.config or {})
  if not is_valid then reject("config: %s", check.bare(problem)) end
  local ms = given.linger_ms or LINGER_MS
  if not (check.whole(ms) and ms >= 0 and ms <= LINGER_MAX_MS) then
    reject("linger_ms: an integer from 0 to %d expected, got %s", LINGER_MAX_MS, check.shown(ms))
  end
  local wrong = given.registry and registry.problem(given.registry)
  if wrong then reject("%s", wrong) end
  if given.changelog and given.changelog ~= "debezium" then
    reject('changelog: "debezium" expected, got %s', check.shown(given.changelog))
  end
  if given.placeholder then
    local _, why = Placeholders.parse(given.placeholder)
    if why then reject("placeholder: %s", why) end
    if not given.changelog then reject "placeholder: it requires the option changelog" end
  end
  if given.dead_letter == (given.target_topic or given.topic) then
    reject "dead_letter: it must differ from the target's topic"
  end
end

-- Returns the side, and the handle if one was given.
local function side_of(given, role)
  local value, its_options = guard.target_of(given[role]), given[role .. "_options"]
  if type(value) == "string" then
    local wrong = address.wrong(value)
    if wrong then reject("%s: %s", role, wrong) end
    return { path = value, options = opened.portable(its_options) }
  end
  local class = getmetatable(value)
  local is_handle =
    type(value) == "table" and type(class) == "table" and class.__name == "sediment.store"
  local found = is_handle and value or opened.find(value) ---@type any
  if not found then
    reject("%s: a store, a path or an address expected, got %s", role, type(value))
  end
  if its_options then
    reject("%s_options: they are for a path or an address, not for a store", role)
  end
  local side = { path = found.path, options = opened.portable(found.options), store = value }
  if is_handle then side.options.registry = value.registry and value.registry.given end
  return side, is_handle and value or nil
end

local function choose_scheduler(given, host_scheduler, handle)
  if given.scheduler and host_scheduler then
    reject 'scheduler: this module has its own; use require "sediment"'
  end
  if host_scheduler then return host_scheduler, false end
  if not given.scheduler then return handle and handle.scheduler, false end
  local ok, scheduler = pcall(Scheduler.from_option, given.scheduler)
  if not ok then reject("%s", tostring(scheduler):match "%((.*)%)$" or scheduler) end
  return scheduler, true
end

-- A directory that is yet to be created gets the name that it will have.
local function absolute(path)
  local real = core.real_path(path)
  if real then return real end
  local parent, name = path:match "^(.-)([^/]+)/*$"
  if not parent then return path end
  parent = core.real_path(parent == "" and "." or parent)
  if not parent then return path end
  return parent:gsub("/$", "") .. "/" .. name
end

-- What was declared before a fork also includes tables.
local function deferred_topics(handle)
  local topics = {}
  if not (handle and handle.deferred) then return topics end
  for _, declared in ipairs(handle.deferred) do
    if declared.partitions then table.insert(topics, declared) end
  end
  return topics
end

-- The program's own local store is used where the engine runs beside it. Otherwise the program
-- maintains that store, and the mirror's connection need not.
local function choose_connection(side, handle, scheduler, is_threaded)
  local store = side.store
  side.store = nil
  if address.is_cluster(side.path) then return end
  if handle then
    handle:topics()
    for _, topic in ipairs(deferred_topics(handle)) do topic:partitions() end
  end
  side.path = absolute(side.path)
  if not store then return end
  if is_threaded then
    side.options.background = false
  elseif handle and handle.scheduler == scheduler then
    side.store = handle.plain
  elseif not handle and not scheduler then
    side.store = store
  end
end

local function config_of(given, handle)
  if given.config then return given.config end
  local name = given.target_topic or given.topic
  for _, topic in ipairs(deferred_topics(handle)) do
    if topic.name == name and topic.given then return topic.given end
  end
  return {}
end

local function has_place_for_lock(settings)
  if settings.state_dir or not address.is_cluster(settings.target.path) then return true end
  return not (address.is_cluster(settings.source.path) or settings.source.options.readonly)
end

---@class sediment.mirror.runtime
---@field scheduler? sediment.scheduler
---@field is_owned boolean the scheduler was created for the mirror
---@field is_threaded boolean
---@field handles table[]

---@param given sediment.mirror_options
---@param host_scheduler? sediment.scheduler
---@return sediment.mirror.settings, sediment.mirror.runtime
function options.take(given, host_scheduler)
  check_types(given)
  check_names(given)
  check_values(given)
  local source, source_handle = side_of(given, "source")
  local target, target_handle = side_of(given, "target")
  local scheduler, is_owned =
    choose_scheduler(given, host_scheduler, source_handle or target_handle)
  if scheduler then scheduler:check_forked "mirror" end
  local has_cluster = address.is_cluster(source.path) or address.is_cluster(target.path)
  local is_threaded = scheduler ~= nil and has_cluster
  local settings = {
    source = source, target = target, topic = given.topic, source_id = given.source_id,
    target_topic = given.target_topic or given.topic, dead_letter = given.dead_letter,
    name = given.name or given.source_id or "sediment-mirror",
    config = config_of(given, target_handle), changelog = given.changelog,
    placeholder = given.placeholder, accept = given.accept,
    registry = given.registry or source.options.registry or target.options.registry,
    linger_ms = given.linger_ms or LINGER_MS,
    state_dir = target.options.state_dir or source.options.state_dir,
  }
  if host_scheduler and not has_place_for_lock(settings) then
    reject "the workers need a writable directory to elect one; open the target with state_dir"
  end
  if source.store and address.is_cluster(source.path) then -- Only that object knows the formats.
    local value, key = declared_formats.find(source.store, given.topic)
    settings.source_formats = { value = value, key = key }
  end
  choose_connection(source, source_handle, scheduler, is_threaded)
  choose_connection(target, target_handle, scheduler, is_threaded)
  return settings, {
    scheduler = scheduler, is_owned = is_owned, is_threaded = is_threaded,
    handles = { source_handle, target_handle },
  }
end

return options
