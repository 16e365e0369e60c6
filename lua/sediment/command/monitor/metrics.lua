-- sediment metrics
local arguments = require "sediment.command.arguments"
local call = require "sediment.admin.call"
local json = require "sediment.command.json"
local stores = require "sediment.command.stores"

local metrics = { summary = "Print metrics in Prometheus text format." }

---@param command table
function metrics.define(command)
  arguments.store(command)
  arguments.json(command)
end

---@param line string
---@return table
local function parse_sample(line)
  local sample = { name = line:match "^[%w_]+", value = tonumber(line:match " ([^ ]+)$") }
  local topic, partition = line:match 'topic="([^"]*)",partition="(%d+)"} %S+$'
  local group = line:match '^[%w_]+{group="(.*)",topic="'
  sample.topic, sample.partition = topic, partition and tonumber(partition)
  sample.group = group and group:gsub("\\(.)", { n = "\n", ['"'] = '"', ["\\"] = "\\" })
  return sample
end

---@param given table
function metrics.execute(given)
  return stores.with(given, { readonly = true }, function(store)
    local exposition = call.must(store:metrics())
    if given.json then
      for line in exposition:gmatch "\n([^#\n][^\n]*)" do json.print(parse_sample(line)) end
    else
      io.stdout:write(exposition)
    end
    return 0
  end)
end

return metrics
