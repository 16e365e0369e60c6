-- The formats of the inputs of views. The script names them, or else their topics declare them.
--
-- A change of a declaration changes what the functions get, as an edit of the script would. So the
-- declarations that count are a part of the digest that the memos save.
local core = require "sediment.core"
local records = require "sediment.format.records"

local formats = {}

formats.CHANGED = "the format of an input has changed"

local function is_named(script, name)
  if type(script.format) == "table" then return script.format[name] ~= nil end
  return script.format ~= nil
end

-- The rows of the job's own views are always JSON.
local function declared_format(job, name)
  local script = job.run.script
  if script.views[name] or is_named(script, name) then return nil end
  return (core.declared_formats(job.run.source.topics[name]))
end

--- Returns the format of each input that has one.
---@param job sediment.view.job
---@return table<string, sediment.format>
function formats.open(job)
  local script = job.run.script
  local names = {}
  for _, name in ipairs(script.reads) do names[name] = declared_format(job, name) end
  job.declared_formats = names

  local words = {}
  for name, format in pairs(names) do words[#words + 1] = name .. "=" .. format end
  table.sort(words)
  job.digest = job.plan.digest
  if words[1] then
    job.digest = job.digest .. "," .. core.digest("", { { value = table.concat(words, " ") } })
  end

  local store = job.run.options.store
  local named = records.new(script, script.reads, store)
  local chosen = records.new({ format = names }, script.reads, store) --[[@as table]].values
  for name, format in pairs(named and named.values or {}) do chosen[name] = format end
  return chosen
end

--- Whether a declaration has changed since `open`, as of the last call of each topic's handle.
---@param job sediment.view.job
---@return boolean
function formats.have_changed(job)
  for _, name in ipairs(job.run.script.reads) do
    if declared_format(job, name) ~= job.declared_formats[name] then return true end
  end
  return false
end

--- Splits a memo's digest into the parts for the script and for the declarations.
---@param digest string
---@return string script
---@return string declarations empty if there are none
function formats.split(digest) return digest:match "^([^,]*),?(.*)$" end

return formats
