-- The administrative modules raise failures as error objects. This turns them back into results
-- where a function becomes a public method.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local raw = require "sediment.topic.raw"

local call = {}

--- Turns a function that raises its failures into a topic method.
---@param name string
---@param method function
---@return function
function call.topic_method(name, method)
  return function(topic, ...)
    local class = type(topic) == "userdata" and getmetatable(topic)
    if not class or class.__name ~= "sediment.topic" then
      check.bad_receiver(topic, "sediment.topic", name, 2)
    end
    local ok, result, message, code = pcall(errors.catch, method, topic, ...)
    if not ok then check.raise_to(2, name, 1, result) end
    if result then return result end
    return nil, message, code
  end
end

--- Converts a key as `append` does.
---@param method string
---@param key any
---@return string
function call.key(method, key)
  local converted = type(key) == "number" and core.key(key) or key
  if type(converted) ~= "string" then
    check.refuse(method, 1, "key: string or integer expected, got " .. check.shown(key), 0)
  end
  return converted --[[@as string]]
end

--- Calls `visit` for each topic, and skips those that are deleted in the meantime.
---@param store sediment.store
---@param visit fun(name: string, topic: sediment.topic)
function call.each_topic(store, visit)
  local open = check.is_local(store) and core.peek_topic or raw.topic
  for _, name in ipairs(errors.must(store:topics())) do
    errors.unless("unknown_topic", function() visit(name, errors.must(open(store, name))) end)
  end
end

return call
