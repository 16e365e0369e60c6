-- What topic:erase does with the checkpoints of `sediment run`. A checkpoint may hold a state that
-- no log can rebuild, so it is removed only on evidence that it has seen one of the keys.
local call = require "sediment.admin.call"
local core = require "sediment.core"
local files = require "sediment.admin.files"

local checkpoints = {}

local must = call.must

--- Every string and integer in the decoded tables, as a record key.
---@param tables table[]
---@return table<string, boolean> false for a number that may be a mere count or list index
local function words_of(tables)
  local words = {}
  local function add(item, is_key)
    local word = type(item) == "number" and core.key(item) or item
    if type(word) == "string" then words[word] = words[word] or is_key or word == item end
  end
  for _, t in ipairs(tables) do
    local length = 0
    while t[length + 1] ~= nil do length = length + 1 end
    for key, value in next, t do
      add(key, type(key) == "number" and (key < 0 or key > length))
      add(value, false)
    end
  end
  return words
end

---@param text string
---@param keys table<string, true>
---@return boolean
local function contains_any(text, keys)
  for key in pairs(keys) do
    if text:find(key, 1, true) then return true end
  end
  return false
end

---@param file any loaded, with the state still to be decoded
---@param keys table<string, true>
---@return boolean occurs a key is a whole string or an index of the state
---@return boolean may_occur it is at least a number, or a part of a string
local function search(file, keys)
  local tables, strings, may_occur = {}, {}, false
  file:decode(tables)
  for word, is_certain in pairs(words_of(tables)) do
    if keys[word] and is_certain then return true, true end
    may_occur = may_occur or keys[word] == true
    if is_certain then strings[#strings + 1] = word end
  end
  return false, may_occur or contains_any(table.concat(strings, "\0"), keys)
end

---@param store sediment.store
---@param saved table
---@return boolean
local function has_all_inputs(store, saved)
  for name, partitions in pairs(saved.positions) do
    local topic = store:topic(name)
    for p, position in pairs(partitions) do
      local start = topic and core.topic_id(topic) == partitions[0].id and topic:earliest(p)
      if not start or start > (position.first or 0) then return false end
    end
  end
  return not saved.incomplete_log
end

---@param job sediment.erasure_job
---@param file any
---@param name string the file's
---@param in_log boolean
---@return "remove"|"list"|nil
---@return string? label the group, or else the file's name
local function judge(job, file, name, in_log)
  local loaded, message, code = file:load(true)
  if code == "not_found" then return nil end
  if code == "corrupt" then
    return (in_log or contains_any(file:bytes(), job.keys)) and "remove" or nil
  end
  must(loaded, message, code)
  local saved = file:decode {}
  local is_reader = saved.positions[job.name] ~= nil
  local has_read, is_removable = is_reader and in_log, is_reader and saved.rebuild ~= false
  if has_read and is_removable and has_all_inputs(job.store, saved) then return "remove" end
  local occurs, may_occur = search(file, job.keys)
  if is_removable and (occurs or has_read and may_occur) then return "remove" end
  return (has_read or may_occur) and "list" or nil, saved.group or name
end

---@param job sediment.erasure_job
---@param name string
---@param in_log boolean
local function erase_in(job, name, in_log)
  local file, report = must(core.checkpoint_inspect(job.store, name)), job.report
  local ok, failure = pcall(function()
    local verdict, label = judge(job, file, name, in_log)
    if verdict == "remove" then
      must(file:lock())
      verdict, label = judge(job, file, name, in_log) -- A run may have replaced it meanwhile.
    end
    if verdict == "remove" then report.checkpoints = report.checkpoints + must(file:remove()) end
    for _, listed in ipairs(report.kept_checkpoints) do
      if listed == label then return end -- A group can have a checkpoint and a proposal.
    end
    if verdict == "list" then table.insert(report.kept_checkpoints, label) end
  end)
  file:close()
  if not ok then error(failure, 0) end
end

--- Fills in the report's `checkpoints` and `kept_checkpoints`.
---@param job sediment.erasure_job
---@param in_log boolean whether the topic has a record of one of the keys
function checkpoints.erase(job, in_log)
  must(core.checkpoints_remove_unfinished(job.store))
  for _, name in ipairs(files.paths(job.store, "")) do
    local hash = name:gsub("%.next$", ""):match "^sediment%.run%-(%x+)$"
    if hash and #hash == 32 then erase_in(job, name, in_log) end
  end
  table.sort(job.report.kept_checkpoints)
end

return checkpoints
