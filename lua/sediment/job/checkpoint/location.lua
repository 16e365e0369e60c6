-- Where a run's checkpoint is kept: in the store that it reads, or else in a state directory.
-- Failures are raised as error objects.
local address = require "sediment.base.address"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local inputs = require "sediment.job.input.partitions"
local source = require "sediment.job.input.source"

local location = {}

local must = errors.must

---@class sediment.checkpoint.location
---@field kind "store"|"cluster"|"directory"
---@field store any holds the file; unless `kind` is "store", the caller closes it
---@field name string
---@field group string
---@field inputs fun(topics?: string[]): sediment.checkpoint.input[]
---@field has_commits? fun(): boolean
---@field commits? fun(): table<string, table<integer, { offset: integer, metadata: string? }>>
---@field committer? fun(): table opens an object that copies positions to the consumer group

--- Unlike a table snapshot, a checkpoint may not be rebuildable, so it stays out of the cache.
---@return string
local function default_directory()
  local base, home = os.getenv "XDG_STATE_HOME" or "", os.getenv "HOME" or ""
  if not base:find "^/" then
    if not home:find "^/" then
      errors.fail("usage", "checkpoint: there is no home directory; pass --state-dir DIR")
    end
    core.make_folder(home .. "/.local")
    base = home .. "/.local/state"
  end
  core.make_folder(base)
  return base .. "/sediment"
end

---@param dir? string
local function open_state_directory(dir)
  if dir and (address.is_cluster(dir) or address.wrong(dir)) then
    errors.fail("usage", ("--state-dir: a local directory expected, got '%s'"):format(dir))
  end
  local options = { background = false, mode = "0700" }
  local store, message, code = core.open(dir or default_directory(), options)
  return must(store, message and "--state-dir: " .. message, code)
end

---@param store sediment.store
---@param group string
local function require_no_members(store, group)
  local known, message, code = store:group(group)
  if code == "not_found" or must(known, message, code).members == 0 then return end
  errors.fail("busy",
    "group '%s' is busy: a run with a checkpoint cannot share it with other members", group)
end

---@param store sediment.store
---@param topics string[]
---@param group string
---@param given sediment.job.options
---@param has_file boolean
---@return sediment.checkpoint.location
function location.of_store(store, topics, group, given, has_file)
  local is_cluster = not check.is_local_store(store)
  local self = { kind = "store", store = store, name = group, group = group }
  function self.inputs(names) return inputs.of_store(store, names or topics, is_cluster) end
  function self.has_commits() return next(self.commits()) ~= nil end
  function self.commits()
    local known, message, code = store:group(group)
    return code == "not_found" and {} or must(known, message, code).offsets
  end
  function self.committer()
    require_no_members(store, group)
    -- A killed member would block the next run until its session expires.
    if is_cluster then return must(require("sediment.kafka.groups").committer(store, group)) end
    return must(source.of_store(store, { topics = topics, group = group }))
  end
  if is_cluster then
    local id = must(require("sediment.kafka.core").cluster_id(store))
    self.kind, self.name = "cluster", id .. "\0" .. group
    self.store = has_file and open_state_directory(given.state_dir)
  end
  return self
end

---@param path string it need not exist, if its parent does
---@param dir string a real path
---@return boolean
local function is_within(path, dir)
  local real = core.real_path(path) or core.real_path(path:gsub("[^/]+/*$", "") .. ".") or ""
  return (real .. "/"):sub(1, #dir + 1) == dir .. "/"
end

---@param from table the source that reads the directory
---@param group string
---@param given sediment.job.options
---@return sediment.checkpoint.location
function location.of_directory(from, group, given)
  local dir = core.real_path(given.partition) or assert(given.partition)
  if given.state_dir and is_within(given.state_dir, dir) then
    errors.fail("usage", "--state-dir must be outside the partition directory")
  end
  return {
    kind = "directory", store = open_state_directory(given.state_dir), name = dir .. "\0" .. group,
    group = group, inputs = function() return inputs.of_directory(dir, from) end,
  }
end

return location
