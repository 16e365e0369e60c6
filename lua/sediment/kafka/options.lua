-- What sediment.open takes for a cluster: its address and its options.
local address = require "sediment.base.address"
local core = require "sediment.core"
local check = require "sediment.base.check"
local cluster_configs = require "sediment.topic.cluster_configs"
local kafka_core = require "sediment.kafka.core"

local options = {}

local MS_MIN, MS_MAX = 100, 3600000
local ID_MAX = 32767                      -- of a string in Kafka's protocol
local KNOWN = {
  readonly = "boolean", create = "boolean", background = "boolean", defaults = "table", options = "table", clock = "function",
  timeout_ms = "count", state_dir = "string", mode = "string", transactional_id = "string", offline = "boolean",
  atomic_tables = "boolean", registry = "table",
}

local UP = 3                              -- check.refuse raises at the caller of sediment.open

--- "kafka://a:1,b" -> "a:1,b:9092". What is wrong is raised at the caller of sediment.open.
function options.servers(path)
  local wrong = address.wrong(path)
  if wrong then check.refuse("open", 1, "path: " .. wrong, UP) end
  return address.brokers(path)
end

local function text_of(name, value)
  if type(value) == "string" then return value end
  if type(value) == "boolean" then return tostring(value) end
  if check.whole(value) then return core.key(value) end
  if type(value) == "number" then return tostring(value) end
  check.refuse("open", 2, ("options '%s': string, number or boolean expected, got %s"):format(name, type(value)), UP + 1)
end

local BELONGS = {
  topic = "it is a topic config: put it in store:topic(name, {...})",
  store = "it applies only to local stores; leave it out",
  cluster = "it is a broker config: set it on the brokers",
}

-- What a name would be elsewhere, and where it belongs; nil: it is nothing.
local function elsewhere(name)
  local dotted = tostring(name):gsub("_", ".")
  local _, reason, rejection = kafka_core.check_setting(dotted, "")
  if rejection ~= "reserved" and rejection ~= "unknown" then
    return ("it is a librdkafka setting: options = { [%q] = ... }"):format(dotted)
  end
  local kind, advice = core.config_kind(dotted)
  if cluster_configs.type(cluster_configs.canonical(dotted)) then kind = "topic" end
  return BELONGS[kind] or advice or rejection == "reserved" and reason or nil
end

-- A name among librdkafka's settings that is none of theirs.
local function check_setting(name)
  if select(3, kafka_core.check_setting(name, "")) ~= "unknown" then return end
  local where = KNOWN[name] and "it belongs next to options, not inside it" or elsewhere(name)
  if where then check.refuse("open", 2, ("options '%s': %s"):format(name, where), UP + 1) end
end

-- Settings of librdkafka by Kafka's names, as texts.
local function settings_of(given)
  local settings = {}
  for name, value in pairs(given) do
    if type(name) ~= "string" then check.refuse("open", 2, "options: names of settings must be strings, got a " .. type(name), UP) end
    check_setting(name)
    settings[name] = text_of(name, value)
  end
  return settings
end

local function check_values(given)
  for name, value in pairs(given) do
    local is = KNOWN[name]
    if not is then
      local where = elsewhere(name)
      check.refuse("open", 2, where and ("unknown option %s; %s"):format(check.shown(name), where) or check.unknown_option(name, KNOWN), UP)
    end
    local fits = type(value) == is or (is == "count" and check.whole(value) and value >= MS_MIN and value <= MS_MAX)
    fits = fits or (name == "mode" and type(value) == "number")
    local wanted = is == "count" and ("an integer from %d to %d"):format(MS_MIN, MS_MAX) or is
    if not fits then check.refuse("open", 2, name .. ": " .. wanted .. " expected, got " .. check.shown(value), UP) end
  end
end

local function check_dir(dir)
  if dir == "" or dir:find("\0", 1, true) or address.is_cluster(dir) then
    check.refuse("open", 2, ("state_dir: a directory name expected, got '%s'"):format((dir:gsub("%z.*", "\\0..."))), UP)
  end
  local wrong = address.wrong(dir)
  if wrong then check.refuse("open", 2, "state_dir: " .. wrong, UP) end
end

--- The options as core.open takes them: settings, timeout_ms (nil: the default), readonly, clock; then defaults, state_dir, mode.
function options.take(given)
  if given == nil then given = {} end
  if type(given) ~= "table" then check.refuse("open", 2, "table of options expected, got " .. type(given), UP - 1) end
  check_values(given)
  local id = given.transactional_id
  if id and (id == "" or #id > ID_MAX or id:find("\0", 1, true)) then
    check.refuse("open", 2, ("transactional_id: 1 to %d bytes without NUL expected"):format(ID_MAX), UP - 1)
  end
  if given.state_dir then check_dir(given.state_dir) end
  return settings_of(given.options or {}), given.timeout_ms, given.readonly or false, given.clock, given.defaults, given.state_dir,
    given.mode
end

return options
