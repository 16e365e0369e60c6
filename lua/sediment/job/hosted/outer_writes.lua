-- A script that is part of a program has the program's topics and tables in scope, and its writes
-- through those bypass an exactly-once commit. This warns if one changes while the script runs.
local core = require "sediment.core"

local DEPTH = 4 -- of functions that call each other
local WARNING = "warning: topic '%s' has changed while the script, which uses the program's own " ..
  "handle of it, was running; exactly_once covers only what the script opens through the store " ..
  "that init gets"

local function plain_topic(value)
  local class = getmetatable(value)
  local name = type(class) == "table" and rawget(class, "__name")
  if name ~= "sediment.topic" and name ~= "sediment.table" then return nil end
  if type(value) == "userdata" then return value end
  return plain_topic(rawget(value, "plain") or rawget(value, "topic"))
end

local function collect(f, depth, seen, topics)
  if type(f) ~= "function" or seen[f] or depth == 0 then return end
  seen[f] = true
  for i = 1, debug.getinfo(f, "u").nups do
    local _, value = debug.getupvalue(f, i)
    local topic = plain_topic(value)
    if topic then topics[topic] = 0 end
    collect(value, depth - 1, seen, topics)
  end
end

local function sum_of(topic) return (select(2, pcall(core.bounds_sum, topic))) end

--- Call it once the run has begun.
---@param run table
---@param script table
return function(run, script)
  local topics, seen = {}, {}
  collect(script.on_record, DEPTH, seen, topics)
  for _, window in ipairs(run.output.windows.list) do
    collect(window.on_close, DEPTH, seen, topics)
    collect(window.on_late, DEPTH, seen, topics)
  end
  if not next(topics) then return end
  local function watched(f)
    return function(...)
      for topic in pairs(topics) do topics[topic] = sum_of(topic) end
      local first, second = f(...)
      for topic, sum in pairs(topics) do
        if sum_of(topic) ~= sum then
          topics[topic] = nil
          run.host.notify(WARNING:format(tostring(topic):match "%((.*)%)"))
        end
      end
      return first, second
    end
  end
  run.call, run.output.close_window = watched(run.call), watched(run.output.close_window)
end
