-- Reports input that is valid but may not do what the user expects.
local cluster_configs = require "sediment.topic.cluster_configs"
local is_in_seconds = require("sediment.base.times").is_in_seconds
local text = require "sediment.command.terminal.text"

local notices = {}

local LONG_DURATIONS = {
  ["retention.ms"] = true, ["delete.retention.ms"] = true, ["local.retention.ms"] = true,
  ["segment.ms"] = true, ["min.compaction.lag.ms"] = true, ["max.compaction.lag.ms"] = true,
}

--- True for a duration that is round in seconds but not in milliseconds, such as 604800.
---@param n number
---@return boolean
local function is_round_in_seconds(n)
  return n % 60 == 0 and n % 1000 ~= 0 or n % 86400 == 0 and n % 60000 ~= 0
end

---@param command string
---@param definitions { name: string, given: table, ignored?: table<string, any> }[]
function notices.topics(command, definitions)
  for _, topic in ipairs(definitions) do
    local lines = {}
    for name in pairs(topic.ignored or {}) do
      lines[#lines + 1] = ("notice: topic '%s': %s is ignored; it applies only to a Kafka cluster")
        :format(topic.name, name)
        .. (cluster_configs.needs_tier(name) and " or a store with remote.storage.url" or "")
    end
    for key, value in pairs(topic.given) do
      local name, n = key:gsub("_", "."), tonumber(value)
      if LONG_DURATIONS[name] and n and is_round_in_seconds(n) then
        lines[#lines + 1] = ("warning: topic '%s': %s is in milliseconds, so %.0f is %g seconds; "
          .. 'write "%.0fs" for seconds or "%.0fms" to confirm')
          :format(topic.name, name, n, n / 1000, n, n)
      end
    end
    table.sort(lines)
    for _, line in ipairs(lines) do text.complain(command, line) end
  end
end

local CLIENT_UNITS = { ms = "milliseconds", bytes = "bytes", size = "bytes", kbytes = "kilobytes" }

--- librdkafka reads the leading digits of a number and silently drops a unit.
---@param where string file and line
---@param name string
---@param value string
function notices.client_setting(where, name, value)
  local unit, digits = CLIENT_UNITS[name:match "[._](%a+)$"], value:match "^%d+"
  if not unit or not digits or tonumber(value) then return end
  text.complain("sediment", ("warning: %s: '%s' is read as %s %s; client settings take no units")
    :format(where, name, digits, unit))
end

local YEAR = 365 * 86400

--- How to write a number as a time, if it looks like a recent one in seconds or milliseconds.
---@param n number
---@return string?
function notices.as_time(n)
  local ms = is_in_seconds(n) and n * 1000 or n
  if math.abs(ms / 1000 - os.time()) > 10 * YEAR then return nil end
  return ("for the time %s, write @%.0f (milliseconds)"):format(text.time(ms), ms)
end

---@param position any the parsed value of an option that takes a time
---@param word string as it was written
---@return string?
local function doubt_about(position, word)
  if type(position) == "number" then
    local advice = notices.as_time(position)
    return advice and ("%.0f is an offset; %s"):format(position, advice)
  end
  if type(position) ~= "table" or not word:find "^%s*@" then return nil end
  local digits = ("%.0f"):format(position.time)
  local meaning = ("@%s is in milliseconds and means %s; "):format(digits, text.time(position.time))
  if require("sediment.command.options.time_format").of_compact_date(digits) then
    return meaning .. "write a date as 2026-10-30T12:00"
  end
end

---@param command string
---@param times { flag: string, word: string, position: any }[] from `arguments.time`
function notices.times(command, times)
  for _, time in ipairs(times) do
    local doubt = doubt_about(time.position, time.word)
    if doubt then text.complain(command, ("warning: %s %s"):format(time.flag, doubt)) end
  end
end

---@param command string
---@param record { offset: integer, timestamp: integer }
---@return boolean warned
function notices.timestamp(command, record)
  if not is_in_seconds(record.timestamp) then return false end
  text.complain(command, ("warning: timestamp %.0f at offset %.0f looks like seconds; timestamps "
    .. "are milliseconds, so retention dates the record to 1970")
    :format(record.timestamp, record.offset))
  return true
end

---@param command string
---@param config table<string, any>
---@param oldest? integer the oldest timestamp that was loaded
---@return true? has_warned
function notices.expired(command, config, oldest)
  local ms = config["cleanup.policy"]:find "delete" and config["retention.ms"] or -1
  if not oldest or ms < 0 or os.time() * 1000 - oldest <= ms then return end
  text.complain(command, "warning: some records are older than retention.ms and will be deleted; "
    .. "to keep them, run `sediment topics TOPIC --set retention.ms=-1`")
  return true
end

return notices
