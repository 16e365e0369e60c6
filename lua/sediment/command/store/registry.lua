-- The option --registry, and the registry's settings in the file of --command-config.
local check = require "sediment.base.check"
local errors = require "sediment.base.errors"
local lazy = require "sediment.base.lazy"

local client = lazy.require "sediment.command.store.client"
local registry = lazy.require "sediment.registry"

local option = {}

local function checked_url(url)
  local problem = registry.problem { url = url }
  if problem then return nil, "--" .. problem:gsub(": url ", ": the URL ") end
  return url
end

--- Adds --registry.
---@param command table
function option.define(command)
  command:option("--registry", "The schema registry. Its credentials come from --command-config.")
    :argname("URL"):convert(checked_url)
end

--- Returns the option `registry` of sediment.open, or nil without --registry. Raises an error
--- object if the file cannot be used.
---@param given table
---@return table?
function option.options(given)
  if not given.registry then return nil end
  local config = client.config(given) or {}
  local options = check.copy_with(config.registry or {}, "url", given.registry)
  if options.source == "SASL_INHERIT" then
    options.user = config.settings["sasl.username"]
    options.password = config.settings["sasl.password"]
  elseif options.source == "URL" then
    options.user, options.password = nil, nil
  end
  options.source = nil
  local problem = registry.problem(options)
  if problem then errors.fail("usage", ("%s: %s"):format(config.path, problem)) end
  return options
end

return option
