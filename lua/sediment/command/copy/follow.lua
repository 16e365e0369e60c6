-- `sediment copy` with --follow, --source-id or --changelog: it runs the library's mirror engine.
local Engine = require "sediment.mirror.engine"
local arguments = require "sediment.command.options.arguments"
local core = require "sediment.core"
local levels = require "sediment.base.levels"
local options = require "sediment.mirror.options"
local overdue = require "sediment.command.store.overdue"
local pause = require "sediment.command.terminal.pause"
local placeholder = require "sediment.command.options.placeholder"
local registry_option = require "sediment.command.store.registry"
local shared_tables = require "sediment.command.store.shared_tables"
local text = require "sediment.command.terminal.text"

local follow = {}

local NAME = "sediment copy"
-- Before the first success these are usage errors, not outages.
local USAGE_ERRORS = {
  not_found = true, unknown_topic = true, unauthorized = true, busy = true, policy = true,
}

local function mirror_name(word)
  local problem = options.name_error(word)
  return not problem and word or nil, problem
end

---@param command table
function follow.define(command)
  command:flag("-f --follow", "Keep mirroring new records, and retry through outages.")
  command:option("--source-id", "Share the target topic with other sources, under this id.")
    :argname("NAME"):convert(mirror_name)
  command:option("--name", "The mirror's group in a local source. Default: the source id.")
    :argname("NAME"):convert(mirror_name)
  command:option("--dead-letter", "Append rejected records to this topic of the target, and go on.")
    :argname("TOPIC"):convert(arguments.name)
  command:option("--changelog", "Turn the change events of debezium into a topic of rows.")
    :argname("TOOL"):choices { "debezium" }
  placeholder.define(command)
  command:option("--accept", "Accept the case that stopped a mirror, by the code in its message.")
    :argname "CODE"
end

local function is_mirror(given) return given.follow or given.source_id or given.changelog end

---@param given table
---@return boolean
function follow.is_wanted(given)
  if is_mirror(given) then return true end
  return (given.name or given.dead_letter or given.placeholder or given.accept) ~= nil
end

local function settings_of(given, configs)
  local registry = registry_option.options(given)
  local ok, settings = pcall(options.take, {
    source = given.source, target = given.target, topic = given.topic, name = given.name,
    target_topic = given.target_topic, source_id = given.source_id, dead_letter = given.dead_letter,
    config = { replication = given.replication }, changelog = given.changelog,
    registry = registry, placeholder = given.placeholder, accept = given.accept,
    -- A target that only this command has open needs its maintenance.
    source_options = { background = false }, target_options = { background = given.follow == true },
  })
  if not ok then
    local problem = tostring(settings):match "%((.*)%)$" or settings
    return nil, problem:gsub("^dead_letter", "--dead-letter")
  end
  for _, role in ipairs { "source", "target" } do
    settings[role].open = configs[role] and configs[role].open
  end
  return settings
end

-- Returns the failure that ends the command, if this step has one.
local function failure_of(step, given)
  local stats = step.stats
  if stats.state == "standby" then return "another process is running this mirror", "busy" end
  if stats.state == "failed" then return stats.error, stats.code end
  if stats.state ~= "retrying" then return nil end
  local is_usage_error = step.passes == 0 and USAGE_ERRORS[stats.code]
  if is_usage_error or not given.follow then return stats.error, stats.code end
end

local function run(engine, given)
  local function complain(message, level) text.complain(NAME, levels.text(message, level)) end
  local check_retention = overdue.watch(complain, given.follow and given.source or nil)
  while not core.caught_signal() do
    check_retention()
    local step = engine:step(not given.follow)
    if core.caught_signal() and step.stats.error then return end
    local message, code = failure_of(step, given)
    for i, notice in ipairs(step.notices) do
      if not (message and i == #step.notices) then complain(notice.message, notice.level) end
    end
    if message then return message, code end
    if step.completed > 0 and not given.follow then return end
    pause(step.delay_ms)
  end
end

---@param given table
---@param configs table of the clusters' clients
---@return integer?, string?, string?
function follow.execute(given, configs)
  if placeholder.problem(given) then return nil, placeholder.problem(given), "usage" end
  if not is_mirror(given) then
    local options_need = given.accept and "--accept needs" or "--name and --dead-letter need"
    return nil, options_need .. " --follow, --source-id or --changelog", "usage"
  end
  if given.group[1] then
    return nil, "--group cannot be used with --follow, --source-id or --changelog", "usage"
  end
  local settings, problem = settings_of(given, configs)
  if not settings then return nil, problem, "usage" end
  local engine = Engine.new(settings)
  local message, code = shared_tables.finally(function()
    local target = engine.connections.stores.target
    if not target then return end
    shared_tables.update("copy", target, { settings.target_topic, settings.dead_letter })
  end, run, engine, given)
  local stats = engine:close().stats
  if message then return nil, message, code end
  if not given.quiet then
    text.complain(NAME, ("%s mirrored in total, %.0f rejected, %.0f lost"):format(
      text.count(stats.records, "record"), stats.rejected, stats.lost))
  end
  return core.caught_signal() and 128 + core.caught_signal() or 0
end

return follow
