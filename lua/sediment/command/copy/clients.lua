-- What the clients of a copy's two sides are told, each by a file of its own or both by one (sediment.command.store.client).
local address = require "sediment.base.address"
local client = require "sediment.command.store.client"

local clients = {}

local SIDES = { "source", "target" }

-- A place that is none, and what is said of clusters where there is none.
local function refuse(given)
  for _, side in ipairs(SIDES) do
    local wrong = address.wrong(given[side])
    if wrong then return wrong end
  end
  local clusters = { source = address.is_cluster(given.source), target = address.is_cluster(given.target) }
  for _, side in ipairs(SIDES) do
    if given[side .. "_config"] and not clusters[side] then
      return ("--%s-config is for a cluster, but %s is a directory, %s"):format(side, side:upper(), given[side])
    end
  end
  if given.command_config and not (clusters.source or clusters.target or given.registry) then
    return "--command-config is for a cluster, but neither SOURCE nor TARGET is one"
  end
  if given.replication and not clusters.target then
    return "--replication is for a cluster, but TARGET is a directory, " .. given.target .. ": its topics have no replicas"
  end
end

local function file_of(given, side)
  local own = given[side .. "_config"]
  if own then return own, "--" .. side .. "-config" end
  return client.file(given)
end

--- { source = { open =, settings = }, target = the same }, nil where it is no cluster. nil, message, code.
function clients.read(given)
  local wrong = refuse(given)
  if wrong then return nil, wrong, "usage" end
  local configs, known = {}, {}                             -- a file for both is read once: it may be a pipe
  for _, side in ipairs(SIDES) do
    local file, origin = file_of(given, side)
    if address.is_cluster(given[side]) then
      local message
      if file and not known[file] then known[file], message = client.read(file, origin) end
      if message then return nil, message end
      local config = file and known[file]
      if side == "source" or file == client.file(given) then -- for the registry's credentials
        given.client_config = given.client_config or config
      end
      configs[side] = { settings = config and config.settings or {} }
      configs[side].open = function(path, options) return client.open(path, options, config) end
    end
  end
  return configs
end

return clients
