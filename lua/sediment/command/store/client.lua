-- How a command logs in to a cluster, and whatever else its client is to be told: a file of librdkafka's settings, as --command-config of
-- Kafka's own tools and -F of kcat take one. A line is `name=value`; one that begins with # or ! is a comment. Blanks around names and
-- values are none of them; whatever else is in a value belongs to it, quotes and backslashes too.
--
-- Values may be passwords, and a line that is none of a setting's may be half of one: no message shows either.
local sediment = require "sediment"
local errors = require "sediment.base.errors"
local input = require "sediment.base.user_file"
local notices = require "sediment.command.terminal.notices"
local advice = require "sediment.command.store.client_advice"
local take_registry_setting = require "sediment.command.store.registry_settings"

local client = {}

-- --------------------------------------------------------------------------------------------------------------------------- the file

-- How Kafka calls what is timeout_ms of sediment.open; librdkafka has nothing of that name.
local TIMEOUT, TIMEOUT_MIN, TIMEOUT_MAX = "default.api.timeout.ms", 100, 3600000

local function take_timeout(config, value)
  local ms = value:find "^%d+$" and tonumber(value)
  if not ms or ms < TIMEOUT_MIN or ms > TIMEOUT_MAX then
    return nil, ("an integer from %d to %d expected"):format(TIMEOUT_MIN, TIMEOUT_MAX)
  end
  config.timeout_ms = ms
  return true
end

-- Linear in the length, unlike "^%s*(.-)%s*$".
local function trim(s) return s:match("^.*%S", s:find "%S" or #s + 1) or "" end

-- Without the module for clusters nothing can be known of a setting, and opening says what is missing.
local function check(name, value)
  local there, core = pcall(require, "sediment.kafka.core")
  if not there then return true end
  local good, message = core.check_setting(name, value)
  if good then return true end
  return nil, advice(name) or trim(message)
end

local function take_setting(config, name, value)
  if name == TIMEOUT then return take_timeout(config, value) end
  local taken, problem = take_registry_setting(config, name, value)
  if taken ~= false then return taken, problem end
  if name:find "^sasl[._]mechanisms?$" then value = value:upper() end
  config.settings[name] = value
  return check(name, value)
end

local NAME = "^[%l%d._-]+$"

local function take_line(config, number, line)
  local name, value = line:match "^([^=]*)=%s*(.*)$"
  if not name then return nil, "name=value expected; a comment must be on its own line and begin with #" end
  name = trim(name)
  if not name:find(NAME) then return nil, "invalid setting name before the =; a value must be on the same line as its name" end
  if config.lines[name] then return nil, ("'%s' is already set on line %d"):format(name, config.lines[name]) end
  config.lines[name] = number
  local done, message = take_setting(config, name, value)
  if done then
    notices.client_setting(("%s:%d"):format(config.path, number), name, value)
    return true
  end
  if value:find "^([\"']).*%1$" then message = message .. "; remove the quotes, which count as part of the value" end
  return nil, ("'%s': %s"):format(name:sub(1, 200), message)
end

local function parse(config, text)
  local number = 0
  for raw in (text:gsub("\r\n?", "\n") .. "\n"):gmatch "(.-)\n" do
    number = number + 1
    local line = trim(raw)
    local done, message = true, nil
    if line ~= "" and not line:find "^[#!]" then done, message = take_line(config, number, line) end
    if not done then return nil, ("%s:%d: %s"):format(config.path, number, message) end
  end
  return config
end

local function contents(path)
  local all, message = input.read(path, "client config")
  if not all then return nil, message end
  if all:find("\0", 1, true) then return nil, path .. ": not a text file; name=value lines expected" end
  return all
end

--- What a file says, which `origin`, an option, has named: { path=, settings = { name = text }, lines = { name = number }, timeout_ms= }.
--- nil, message.
function client.read(path, origin)
  local text, message = contents(path)
  if not text then return nil, origin .. ": " .. message end
  return parse({ path = path, settings = {}, lines = {} }, text)
end

--- The file for clusters, and what has named it: --command-config, else SEDIMENT_COMMAND_CONFIG. nil: none.
function client.file(given)
  if given.command_config then return given.command_config, "--command-config" end
  local file = os.getenv "SEDIMENT_COMMAND_CONFIG"
  if file and file ~= "" then return file, "SEDIMENT_COMMAND_CONFIG" end
end

--- The contents of that file, or nil. It may be a pipe, so it is read once. Raises an error object.
function client.config(given)
  if given.client_config or not client.file(given) then return given.client_config end
  local config, message = client.read(client.file(given))
  given.client_config = errors.must(config, message, "io")
  return config
end

-- --------------------------------------------------------------------------------------------------------------------------- opening

-- Of a file that a setting names and that cannot be opened: why. Else the message.
local function of_file(setting, path, message)
  if not setting:find "%.location$" then return message end
  local f, why = io.open(path)
  if f then f:close() end
  return ("'%s': %s"):format(setting, why or path .. ": " .. message)
end

local MECHANISMS = { "sasl.mechanism", "sasl.mechanisms" }        -- of which messages tell the value alone

-- Where it stands, when what is wrong with the settings together names one of them.
local function located(config, message)
  local words = {}
  for word in message:gmatch "[%l%d._-]+" do words[#words + 1] = word end
  for _, name in ipairs(message:find("SASL mechanism", 1, true) and MECHANISMS or {}) do words[#words + 1] = name end
  for _, word in ipairs(words) do
    local line = config.lines[word]
    if line then return ("%s:%d: %s"):format(config.path, line, of_file(word, config.settings[word] or "", message)) end
  end
  return config.path .. ": " .. message
end

-- The options with the file's settings; what both have is the file's.
local function combined(options, config)
  local all, settings = { timeout_ms = config.timeout_ms }, {}
  for name, value in pairs(options) do all[name] = value end
  for name, value in pairs(options.options or {}) do settings[name] = value end
  for name, value in pairs(config.settings) do settings[name] = value end
  all.options = settings
  return all
end

local SHOWN = "sasl.oauthbearer.config"

-- Of this one librdkafka shows what it cannot read.
local function without_value(config, message)
  if not message or not config.lines[SHOWN] or not message:find(SHOWN, 1, true) then return message end
  return ("%s:%d: '%s': librdkafka cannot read its value"):format(config.path, config.lines[SHOWN], SHOWN)
end

-- librdkafka has no code for a broker that requires authentication; it only names the setting.
local function without_file(store, message, code)
  return store, message and (message:gsub("security%.protocol is correctly configured", "%0, in a file that --command-config names")), code
end

--- sediment.open of a cluster, with what client.read has told, or nil. nil, message, code; also of settings that do not fit together.
function client.open(path, options, config)
  if not config then return without_file(sediment.open(path, options)) end
  local ok, store, message, code = pcall(sediment.open, path, combined(options, config))
  if ok then return store, without_value(config, message), code end
  -- The other arguments have been checked. The file's name takes the place of the label.
  return nil, located(config, (tostring(store):gsub("^options: ", "")))
end

return client
