-- Loading a user's script from its file; job/script.lua checks and calls what is in it.
--
-- Whatever is wrong is told as a message that begins with the script's name and, where there is one, the line: also of failures that the
-- library answers to a call of the script's, such as `assert(topic:append(...))`.
local ScriptFile = require "sediment.job.script_file"
local core = require "sediment.core"
local policies = require "sediment.command.catalog.policies"
local undefined = require "sediment.command.jobs.undefined"
local job_script = require "sediment.job.script"
local views = require "sediment.job.view.declaration"

local script = {}

local NOT_LUA = "; the file must be Lua that returns a table, not JSON or YAML"

--- Whether a file has returned a script, rather than only definitions of topics.
function script.is_job(given)
  return type(given.on_record) == "function" or type(given.on_batch) == "function" or views.is_in(given)
end

--- The definitions in what a file has returned. They are in the field `topics` of a script, and may be in any other file; a topic that
--- is called so has no tables as its values.
function script.topics_of(given)
  if script.is_job(given) then return given.topics end
  local topics = type(given.topics) == "table" and given.topics or {}
  for name, value in pairs(topics) do
    if type(value) == "table" and not (value[1] and tostring(name):find "^cleanup.policy$") then return topics end
  end
  return given
end

local unpack = rawget(table, "unpack") or unpack

--- Runs the file: the table that it returns, its chunk's name, the compiled file, and a function that runs it again. `arguments` are
--- its `...`. nil, message.
function script.evaluate(path, arguments, print_line)
  -- The script's globals are its own, and its `print` does not run into the progress bar.
  local env = setmetatable({ print = print_line or print }, { __index = _G })
  env._G = env
  local file, message, code = ScriptFile.compile(path, env)
  if code == "script" and not path:find "%.lua$" then message = message .. NOT_LUA end
  if not file then return nil, message end
  local function run()
    env.arg = { [0] = path, unpack(arguments or {}) }
    return file:evaluate(unpack(env.arg))
  end
  local chunk = file.chunk
  local stop_watching = undefined.watch(env, chunk)
  local result, why = run()
  local reads = stop_watching()
  if not result then return nil, why end
  local topics = script.topics_of(result)
  local word = undefined.find(reads, file.source, topics, topics ~= result)
  if word then
    local advice = word.name:find "^math%." and " in this Lua" or "; a string needs quotes"
    return nil, ("%s:%d: '%s' is not defined%s"):format(chunk, word.line, word.name, advice)
  end
  return result, chunk, file, run
end

local function readers_of(path, read_configs)
  return { configs = read_configs, policy = function(configs) return policies.take(configs, path) end }
end

--- Checks definitions of topics in the file `path`, { name = {configs}, ... }: each as { name=, config={dotted name = value}, partitions=,
--- replication=, given=, policy={name=, text=} or nil }, sorted. `read_configs` tells what configs mean, and raises. nil, message.
function script.definitions(topics, path, read_configs) return job_script.definitions(topics, readers_of(path, read_configs)) end

local function new_script(given, file, path, read_configs)
  local self, message = job_script.new(given, file.chunk, readers_of(path, read_configs), file.version)
  if not self then return nil, file.chunk .. ": " .. message end
  self.source, self.digest = file.source, core.digest("", { { value = file.source } })
  self.is_named_by_file = not self.group
  self.path, self.group = path, self.group or path:match "[^/]*$":gsub("%.lua$", "")
  return self
end

--- A script for `sediment run`: its functions and settings by their names, `definitions` of topics, `reads` {names}. nil, message.
function script.load(path, arguments, print_line, read_configs)
  local given, chunk, file, run_again = script.evaluate(path, arguments, print_line)
  if not given then return nil, chunk end
  local first, message = new_script(given, file, path, read_configs)
  if not first then return nil, message end
  first.file = core.real_path(path) or path
  function first.reload()
    local fresh, why = run_again()
    if fresh then fresh, why = new_script(fresh, file, path, read_configs) end
    if fresh then fresh.file = first.file end
    return fresh, why
  end
  return first
end

return script
