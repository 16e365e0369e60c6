-- The formats of the inputs of views. The script names them, or else their topics declare them.
--
-- A change of a declaration changes what the functions get, as an edit of the script would. So the
-- declarations that count are a part of the digest that the memos save.
local check = require "sediment.base.check"
local core = require "sediment.core"
local records = require "sediment.format.records"

local formats = {}

formats.CHANGED = "the format of an input has changed"

local NONE = {}

-- The rows of the job's own views are always JSON.
local function declared_format(job, name)
  local script = job.run.script
  if script.views[name] or records.named(script.format, name) ~= nil then return nil end
  return (core.declared_formats(job.run.source.topics[name]))
end

--- The declared format of an input's keys. A map has the keys of its own input.
---@param job sediment.view.job
---@param name string
---@return string?
function formats.of_keys(job, name)
  local view = job.run.script.views[name]
  if view then return view.map and formats.of_keys(job, view.from) or nil end
  return (select(2, core.declared_formats(job.run.source.topics[name])))
end

-- The key formats that encode the keys of lookups, as text.
local function describe_lookups(job)
  local words = {}
  for _, view in pairs(job.run.script.views) do
    for _, name in ipairs(view.with or NONE) do
      local key_format = formats.of_keys(job, name)
      if key_format then words[name .. "/key=" .. key_format] = true end
    end
  end
  return table.concat(check.sorted_keys(words), " ")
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
  job.lookup_formats = describe_lookups(job)
  if job.lookup_formats ~= "" then words[#words + 1] = job.lookup_formats end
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
  return describe_lookups(job) ~= job.lookup_formats
end

--- Splits a memo's digest into the parts for the script and for the declarations.
---@param digest string
---@return string script
---@return string declarations empty if there are none
function formats.split(digest) return digest:match "^([^,]*),?(.*)$" end

return formats
