-- Checks the fields `on_batch` and `batch` of a script.
local check = require "sediment.base.check"
local core = require "sediment.core"
local record_formats = require "sediment.format.records"

local declaration = {}

---@class sediment.job.batch_limits
---@field max integer
---@field max_bytes integer
---@field wait_ms integer

local CANNOT_HAVE = "on_batch: the script cannot also have '%s'"
local UNKNOWN_LIMIT = "unknown field '%s'; the fields are max, max_bytes, wait_ms"
local UNUSED_DEAD_LETTER = "dead_letter: with on_batch, it gets only the records that do not " ..
  "fit format or key_format; let on_batch append a rejected batch to a topic"

local EXCLUDED = {
  "on_record", "key", "on_tick", "on_commit", "tables", "windows", "checkpoint", "exactly_once",
}
local LIMITS = {
  max = { default = 500, least = 1, expected = "an integer of 1 or more" },
  max_bytes = {
    default = "1MiB", least = 1, parse = core.size, expected = 'a size such as 65536 or "1MiB"',
  },
  wait_ms = {
    default = "1s", least = 0, parse = core.duration_ms,
    expected = 'a duration such as 200 or "5s"',
  },
}

local function limits_of(given)
  for name in pairs(given) do
    if not LIMITS[name] then return nil, UNKNOWN_LIMIT:format(tostring(name)) end
  end
  local limits = {}
  for name, rule in pairs(LIMITS) do
    local value = given[name]
    if value == nil then value = rule.default end
    if type(value) == "string" and rule.parse then value = rule.parse(value) end
    if not (check.whole(value) and value >= rule.least) then
      return nil, ("%s: %s expected, got %s"):format(name, rule.expected, check.shown(given[name]))
    end
    limits[name] = math.floor(value --[[@as number]])
  end
  return limits
end

local function conflict_in(script)
  for _, name in ipairs(EXCLUDED) do
    if script[name] then return CANNOT_HAVE:format(name) end
  end
  if script.commit_every ~= nil then return CANNOT_HAVE:format "commit_every" end
end

-- The run passes the next batch in place of the state.
local function add_to_batch(record, records) records[#records + 1] = record end

--- Sets the fields that `on_batch` implies, and gives `batch` its defaults.
---@param script table
---@return string? problem
function declaration.complete(script)
  local given = script.batch
  if script.on_batch == nil then return given ~= nil and "batch: requires on_batch" or nil end
  local conflict = conflict_in(script)
  if conflict then return conflict end
  if given == nil then given = {} end
  if type(given) ~= "table" then return "batch: table expected, got " .. check.shown(given) end
  local limits, problem = limits_of(given)
  if not limits then return "batch: " .. problem end
  script.batch, script.commit_every, script.on_record = limits, limits.max, add_to_batch
end

--- Returns what is wrong with the script, given the formats that its inputs declare.
---@param script table
---@param store any
---@return string?
function declaration.format_problem(script, store)
  if not (script.on_batch and script.dead_letter) then return nil end
  local names = record_formats.with_declared(script, script.reads, store)
  if not (names.format or names.key_format) then return UNUSED_DEAD_LETTER end
end

return declaration
