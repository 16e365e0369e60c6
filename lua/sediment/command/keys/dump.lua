-- sediment dump
local arguments = require "sediment.command.arguments"
local call = require "sediment.admin.call"
local json = require "sediment.command.json"
local meter = require "sediment.command.meter"
local notices = require "sediment.command.notices"
local stores = require "sediment.command.stores"
local text = require "sediment.command.text"

local dump = { summary = "Print the latest value of each key." }

dump.description = [[
Prints the topic's state sorted by key: the key, a tab and the value, escaped as in `cat`. The keys
that --prefix selects must fit in memory. `sediment produce --format json` reads the output of
--json.]]

---@param word string
---@return table? at
---@return string? message
local function parse_time(word)
  local at = arguments.position(word)
  if type(at) == "table" then return at end
  if type(at) == "number" and notices.as_time(at) then
    return nil, ("'%s' is not a time; %s"):format(word, notices.as_time(at))
  end
  local message =
    "'%s' is not a time; use 2026-10-30T12:00 (UTC), @MILLISECONDS, or 2h (2 hours ago)"
  return nil, select(2, text.parse_time(word)) or message:format(word)
end

---@param command table
function dump.define(command)
  arguments.topic(command)
  arguments.any_store(command)
  local at = "The state at a time such as 2026-10-30T12:00 (UTC), @MILLISECONDS, or 2h ago."
  arguments.time(command, "--at", at, parse_time):argname "TIME"
  command:option("--prefix", "Only the keys that start with this."):argname "TEXT"
  arguments.json(command)
  arguments.quiet(command)
end

---@param given table
function dump.execute(given)
  return stores.with(given, { readonly = true }, function(store)
    local state, keys = meter.run(given, function()
      local options = { at = given.at, prefix = given.prefix }
      local loaded, sorted = call.must(store:table(given.topic, options)), {}
      for key in loaded:pairs() do
        sorted[#sorted + 1] = key
      end
      table.sort(sorted)
      return loaded, sorted
    end)
    for _, key in ipairs(keys) do
      if given.json then
        local value, offset, timestamp = state:entry(key)
        json.print { key = key, value = value, offset = offset, timestamp = timestamp }
      else
        io.stdout:write(text.escaped(key), "\t", text.escaped(state:get(key)), "\n")
      end
    end
    state:close()
    return 0
  end)
end

return dump
