-- The formats that `load` declares for a local table that has never had a record, even if a
-- program has created it. A config that the topic already has is left alone.
local check = require "sediment.base.check"
local history = require "sediment.command.produce.history"
local must = require("sediment.base.errors").must

local declaration = {}

---@param topic sediment.topic
---@param rows sediment.load.rows
function declaration.add(topic, rows)
  if not (check.is_local(topic) and history.is_unused(topic)) then return end
  local given, described, configs = rows.given, must(topic:describe()), {}
  local formats = {
    format = given.value_format or not given.value and "json",
    ["key.format"] = rows.first_tuple and "tuple" or given.key_format,
  }
  for name, format in pairs(formats) do
    local can_be_declared = format and not format:find ":" -- The keys of windows cannot.
    if can_be_declared and described[name].source ~= "topic" then configs[name] = format end
  end
  if next(configs) then must(topic:alter(configs)) end
end

return declaration
