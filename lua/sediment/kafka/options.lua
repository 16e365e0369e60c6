-- What sediment.open takes for a cluster: its address and its options.
local address = require "sediment.base.address"
local core = require "sediment.core"
local check = require "sediment.base.check"
local configs = require "sediment.kafka.configs"
local kafka_core = require "sediment.kafka.core"

local options = {}

local MS_MIN, MS_MAX = 100, 3600000
local KNOWN = {
  readonly = "boolean", create = "boolean", background = "boolean", defaults = "table", options = "table", clock = "function",
  timeout_ms = "count", state_dir = "string", mode = "string",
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
  if type(value) == "number" and value % 1 == 0 and math.abs(value) <= 2 ^ 53 then return core.key(value) end
  if type(value) == "number" then return tostring(value) end
  check.refuse("open", 2, ("options '%s': string, number or boolean expected, got %s"):format(name, type(value)), UP + 1)
end

-- What a name would be elsewhere, and where it belongs; nil: it is nothing.
local function elsewhere(name)
  local dotted = tostring(name):gsub("_", ".")
  local _, wrong = kafka_core.check_setting(dotted, "")
  local ours = wrong and wrong:find("guarantees depend on it", 1, true)
  if not ours and not (wrong and wrong:find("unknown librdkafka setting", 1, true)) then
    return ("it is a librdkafka setting: options = { [%q] = ... }"):format(dotted)
  end
  local _, why = pcall(configs.read, { [dotted] = "" })
  if tostring(why):find("it is a store option", 1, true) then return "it applies only to local stores; leave it out" end
  local advice = tostring(why):match "it is a broker config.*" or tostring(why):match "set 'partitions'.*"
  if advice then return advice end
  if tostring(why):find("applies only to a Kafka cluster", 1, true) then return "it is a broker config: set it on the brokers" end
  local is_config = name == "partitions" or name == "replication" or not tostring(why):find("there is no topic config", 1, true)
  return is_config and "it is a topic config: put it in store:topic(name, {...})" or ours and wrong:gsub("^option '[^']*': ", "") or nil
end

-- A name among librdkafka's settings that is none of theirs.
local function check_setting(name)
  local _, unknown = kafka_core.check_setting(name, "")
  if not unknown or not unknown:find("unknown librdkafka setting", 1, true) then return end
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
  if given.state_dir then check_dir(given.state_dir) end
  return settings_of(given.options or {}), given.timeout_ms, given.readonly or false, given.clock, given.defaults, given.state_dir,
    given.mode
end

return options
