-- The options of store:table, and what is misuse of them.
local all = require "sediment.base.check"
local format = require "sediment.format"
local formats = require "sediment.table.values.formats"
local times = require "sediment.base.times"
local usage = require "sediment.base.usage"

local table_options = {}

--- The metatable of the options that store:kv passes, whose reads update the table.
table_options.FRESH = {}

--- The key under which a job passes the configs that its script defines for the topic.
table_options.DEFINED = {}

local SNAPSHOT_EVERY = 100000             -- records applied
local CACHE_BYTES = 1024 * 1024
local SCHEMA_MAX, NAME_MAX, NAME = 1000, 64, "^[a-zA-Z0-9_-]+$"

-- Each check gives what is wrong with a value, nil: nothing.

local function expect(kind, name, value)
  if type(value) ~= kind then return name .. ": " .. kind .. " expected, got " .. type(value) end
end

local function check_function(name, value) return expect("function", name, value) end

local function check_functions(name, functions)
  if type(functions) ~= "table" then return expect("table", name, functions) end
  for key, value in pairs(functions) do
    if type(key) ~= "string" then return name .. ": strings expected as names of indexes, got " .. type(key) end
    if type(value) ~= "function" then return expect("function", name .. "." .. key, value) end
  end
end

local function check_snapshot(name, value)
  if type(value) == "boolean" or (type(value) == "string" and #value <= NAME_MAX and value:find(NAME)) then return nil end
  local got = type(value) == "string" and "'" .. value:sub(1, 80) .. "'" or type(value)
  return name .. ": true, or a name of up to " .. NAME_MAX .. " of a-z A-Z 0-9 _ - expected, got " .. got
end

local function check_schema(name, value)
  if type(value) ~= "string" then return expect("string", name, value) end
  if #value > SCHEMA_MAX then return name .. ": at most " .. SCHEMA_MAX .. " bytes expected, got " .. #value end
end

local function check_every(name, value)
  if type(value) ~= "number" then return expect("number", name, value) end
  if value < 1 or value ~= value then return name .. ": 1 or more records expected, got " .. tostring(value) end
end

local function check_boolean(name, value) return expect("boolean", name, value) end

local function check_format(name, value)
  local wrong = format.problem(name == "format" and "value" or "key", value)
  return wrong and name .. ": " .. wrong
end

local function check_count(name, value)
  if not (all.whole(value) and value >= 0) then return name .. ": an integer of 0 or more expected, got " .. all.shown(value) end
end

local function check_at(name, value)
  if type(value) ~= "table" or next(value) ~= "time" or next(value, "time") then return name .. ": { time = milliseconds } expected" end
  return times.problem("at.time", value.time) or check_count("at.time", times.ms_of(value.time))
end

local EXCLUSIVE = {
  { "shared", "index", "indexes need every value in this process; use a table that is not shared" },
  { "shared", "snapshot", "the shared file already outlives the process" },
  { "prefix", "shared", "the shared file has every key" },
  { "prefix", "snapshot", "a snapshot has every key" },
  { "at", "shared", "a past state is built in memory" },
  { "at", "snapshot", "a past state is built from the log" },
  { "at", "follow", "a past state does not change" },
}

local CHECKS = {
  shared = check_boolean, follow = check_boolean, format = check_format, at = check_at, cache_bytes = check_count,
  decode = check_function, on_change = check_function, index = check_functions,
  snapshot = check_snapshot, schema = check_schema, snapshot_every = check_every,
  coalesce = check_boolean,                -- Outside a job, each write is a commit of its own.
  key_format = check_format, ordered = check_boolean, offline = check_boolean,
  prefix = function(name, value) return expect("string", name, value) end,
}

local function problem(given, scheduler)
  if type(given) ~= "table" then return "table of options expected, got " .. type(given) end
  for name, value in pairs(given) do
    local check = CHECKS[name]
    if not check and name ~= table_options.DEFINED then return all.unknown_option(name, CHECKS) end
    local wrong = check and check(name, value)
    if wrong then return wrong end
  end
  for _, pair in ipairs(EXCLUSIVE) do
    if given[pair[1]] and given[pair[2]] then return ("%s cannot be combined with %s: %s"):format(pair[1], pair[2], pair[3]) end
  end
  local wrong = formats.problem(given)
  if wrong then return wrong end
  if given.cache_bytes and not given.shared then return "cache_bytes requires the shared option" end
  if given.ordered and not given.shared then return "ordered requires the shared option" end
  if given.offline and not given.shared then return "offline requires the shared option" end
  if given.follow and not scheduler.host.spawn then
    return "follow requires resty.sediment in nginx, or a scheduler; elsewhere call update or wait"
  end
  if not given.snapshot and (given.schema or given.snapshot_every) then return "schema and snapshot_every require the snapshot option" end
end

table_options.problem = problem

function table_options.has(name) return CHECKS[name] ~= nil end

-- What decode made is no record's value, whatever the program says of its version.
local function schema_of(given) return formats.tag(given) .. " " .. (given.schema or "") end

--- The options, checked, and with what was left out. What is wrong is raised at the caller of the caller.
function table_options.take(given, scheduler)
  given = given == nil and {} or given
  local wrong = problem(given, scheduler)
  if wrong then error("bad argument #2 to 'table' (" .. wrong .. ")", 3) end
  return {
    decode = given.decode, on_change = given.on_change, index = given.index,
    key_format = given.key_format,
    shared = given.shared, follow = given.follow, format = all.keyword(given.format), cache_bytes = given.cache_bytes or CACHE_BYTES,
    ordered = given.ordered, offline = given.offline, is_fresh = getmetatable(given) == table_options.FRESH,
    prefix = given.prefix ~= "" and given.prefix or nil,
    time = given.at and times.ms_of(given.at.time),
    snapshot_name = given.snapshot == true and "" or given.snapshot,
    schema = schema_of(given),
    snapshot_every = given.snapshot_every or SNAPSHOT_EVERY,
    given = given,
  }
end

--- Returns those of a topic's formats that the program does not override. Its `decode` overrides
--- the format of the values too.
---@param given table the program's options
---@param value_format? string
---@param key_format? string
---@return string? value_format, string? key_format
function table_options.inherited(given, value_format, key_format)
  local defined = given[table_options.DEFINED]
  if defined then
    value_format, key_format = defined.format or value_format, defined["key.format"] or key_format
  end
  if given.format or given.decode or value_format == "string" then value_format = nil end
  if given.key_format or key_format == "string" then key_format = nil end
  return value_format, key_format
end

--- Adds the formats that the topic declares, unless the program has named others.
---@param options table from `take`
---@param value_format? string
---@param key_format? string
function table_options.declare(options, value_format, key_format)
  value_format, key_format = table_options.inherited(options.given, value_format, key_format)
  if not (value_format or key_format) then return end
  local given = all.copy_with(options.given, "key_format", options.key_format or key_format)
  if value_format then
    given.format, options.is_declared_json = value_format, value_format == "json"
  end
  local wrong = formats.problem(given)
  if wrong then usage.reject("table", 2, wrong) end
  options.format, options.key_format = all.keyword(given.format), given.key_format
  options.schema = schema_of(given)
end

return table_options
