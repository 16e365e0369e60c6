-- Which store a command is about, and opening it.
--
-- Only `maintain` and `run --follow` apply retention and compaction, and `put` and `delete` when they are overdue.
-- A single `run` compacts only Sediment's own bookkeeping.
local sediment = require "sediment"
local address = require "sediment.base.address"
local core = require "sediment.core"
local registry_option = require "sediment.command.store.registry"
local lazy = require "sediment.base.lazy"

local client = lazy.require "sediment.command.store.client"
local shared_tables = lazy.require "sediment.command.store.shared_tables"

local stores = {}

--- A path that a store may have, here or on a cluster. nil, message, "usage".
function stores.place(path)
  local wrong = address.wrong(path)
  if wrong then return nil, wrong, "usage" end
  return path
end

--- The folder, or a cluster's address: --store, else SEDIMENT_STORE, else the working directory if it is one. nil, message, "usage".
function stores.path(given)
  local path = given.store or os.getenv "SEDIMENT_STORE"
  if path and path ~= "" then return stores.place(path) end
  if address.exists "sediment.topics" then return "." end
  return nil, "the working directory is not a store; pass --store DIR or set SEDIMENT_STORE", "usage"
end

--- Whether the folder that it would be is there and not empty.
function stores.exist(given)
  local path = stores.path(given)
  return path ~= nil and address.exists(path) and not core.is_empty_directory(path)
end

--- Whether the store is local and has yet to be created.
function stores.is_missing(given)
  local path = stores.path(given)
  return path ~= nil and not address.is_cluster(path) and not stores.exist(given)
end

-- In doubt this is true, so that the store rejects a config instead of the command ignoring it.
local function has_tier(path)
  if not address.exists(path .. "/sediment.topics") then return false end
  local store = sediment.open(path, { readonly = true, background = false })
  if not store then return true end
  local tier, failure = store:tier()
  store:close()
  return (tier or failure) ~= nil
end

--- What tells what configs of the store's topics mean: a cluster has more of them.
function stores.configs(given)
  local path = stores.path(given) or ""
  local there, configs = false, nil
  if address.is_cluster(path) then there, configs = pcall(require, "sediment.kafka.configs") end
  if there then return configs.read end
  local known
  local function is_tiered()
    if known == nil then known = has_tier(path) end
    return known
  end
  return function(values) return require "sediment.topic.cluster_configs".read_locally(values, is_tiered) end
end

local function open_path(path, given, options)
  if address.is_cluster(path) then return client.open(path, options, client.config(given)) end
  if given.command_config and not given.registry then
    return nil, "--command-config is for a cluster, but the store is a directory, " .. path, "usage"
  end
  return sediment.open(path, options)
end

--- Opens the store; `options` are those of sediment.open. nil, message, code.
--- With `on_readonly`, a store without write access is opened read-only, and that function is called.
function stores.open(given, options)
  local path, message, code = stores.path(given)
  if not path then return nil, message, code end
  local all = { background = false, create = options.create or false, readonly = options.readonly, options = options.options }
  all.registry = registry_option.options(given)
  local store
  if address.is_cluster(path) then
    all.transactional_id, all.state_dir = options.transactional_id, options.state_dir
  elseif options.maintains then
    all.background = true -- Closing the store then runs the maintenance that is overdue.
  end
  store, message, code = open_path(path, given, all)
  if not store and options.on_readonly and (code == "io" or code == "readonly") then
    store = stores.open(given, { readonly = true })
    if store then options.on_readonly() end
  end
  if store then return store end
  if code == "not_found" and address.exists(path .. "/00000000000000000000.log") then
    message = path .. " is a partition directory, not a store; pass it with --partition"
  end
  return nil, message, code
end

local function finish(store, ok, result, message, code)
  local closed, why, what = store:close()
  if not ok then error(result, 0) end
  if result == nil then return nil, message, code end
  if not closed then return nil, why, what end
  return result
end

--- Opens the store, and closes it when body(store) is done: what that returned. nil, message, code.
--- `options.appends_to` lists the topics whose shared tables are then updated, or is "all".
function stores.with(given, options, body)
  local store, message, code = stores.open(given, options)
  if not store then return nil, message, code end
  if not options.appends_to then return finish(store, pcall(body, store)) end
  local function update_tables()
    shared_tables.update(given.command, store, options.appends_to)
    if not (given.state_dir and address.is_cluster(stores.path(given))) then return end
    shared_tables.update_in(given.command, store, given.state_dir, function()
      return stores.open(given, { state_dir = given.state_dir })
    end)
  end
  return finish(store, pcall(shared_tables.finally, update_tables, body, store))
end

return stores
