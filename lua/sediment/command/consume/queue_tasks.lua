-- The options of `sediment queue` that list and change tasks, and that pause a queue.
local arguments = require "sediment.command.options.arguments"
local change = require "sediment.queue.tasks.change"
local check = require "sediment.base.check"
local declared = require "sediment.topic.declared"
local errors = require "sediment.base.errors"
local failure_text = require "sediment.queue.failure_text"
local format = require "sediment.format"
local formats = require "sediment.command.options.formats"
local json = require "sediment.command.terminal.json"
local list = require "sediment.queue.tasks.list"
local modes = require "sediment.queue.state.modes"
local options = require "sediment.queue.options"
local text = require "sediment.command.terminal.text"

local queue_tasks = {}

local HEADINGS = { "key", "partition", "offset", "state", "attempt", "due", "error" }
local DONE = { run = "due now", cancel = "cancelled", pause = "paused", resume = "resumed" }
local NOT_FOUND = {
  run = "no task was run; none matches, or it is running, has expired or is superseded",
  cancel = "no task matches",
}
local MISPLACED = "only --tasks, --run and --cancel take --key, --partition, --offset and --state"

---@param command table
function queue_tasks.define_selector(command)
  command:option("--key", "Choose the tasks with this key."):argname "K"
  arguments.partition_number(command, "Choose this partition. Give it with --offset.")
  command:option("--offset", "Choose the task at this offset."):argname("N")
    :convert(arguments.whole)
  command:option("--state", "Choose ready, delayed, leased, waiting or dead."):argname "S"
  command:option("--limit", "List at most this many. Default: 1,000."):argname("N")
    :convert(arguments.whole)
end

local function method_of(given)
  for _, name in ipairs { "tasks", "run", "cancel", "pause", "resume" } do
    if given[name] then return name end
  end
end

-- A record that does not fit is listed with its bytes.
local function text_of(part, name, bytes)
  if not (name and bytes) then return bytes end
  return errors.catch(format.new(part, name).text, bytes) or bytes
end

local function print_tasks(state, given, which)
  local value_format, key_format = declared.find(state.store, state.topic_name)
  local tasks = list.find(state, check.copy_with(which, "limit", which.limit + 1))
  local rows = { HEADINGS }
  local has_more = table.remove(tasks, math.min(#tasks, which.limit) + 1) ~= nil
  for i, task in ipairs(tasks) do
    task.key = text_of("key", key_format, task.key)
    if given.json then
      task.value = text_of("value", value_format, task.value)
      json.print(check.copy_with(task, "headers"))
    else
      rows[i + 1] = {
        task.key or "", ("%d"):format(task.partition), ("%d"):format(task.offset), task.state,
        tostring(task.attempt or ""), task.due and text.time(task.due) or "",
        failure_text.brief(task.error or ""),
      }
    end
  end
  if not given.json then text.print_rows(rows, { false, true, true, false, true }) end
  if has_more then text.complain("sediment queue", "there are more tasks; raise --limit") end
end

local function change_tasks(state, given, which, method)
  local defaults = options.queue(state.topic_name, { group = state.group })
  local counts, parts = change[method](state, defaults, which), {}
  for _, name in ipairs(options.STATES) do
    if counts[name] > 0 then parts[#parts + 1] = text.grouped(counts[name]) .. " " .. name end
  end
  if given.json then json.print(counts) end
  if not parts[1] then errors.fail("not_found", NOT_FOUND[method]) end
  if not given.json then print(DONE[method] .. ": " .. table.concat(parts, ", ")) end
end

local function set_paused(state, given, _, method)
  local is_paused = method == "pause"
  modes.set_paused(state, is_paused)
  if not given.json then return print(state.group .. ": " .. DONE[method]) end
  json.print { topic = state.topic_name, group = state.group, paused = is_paused }
end

local ACTIONS = {
  tasks = print_tasks, run = change_tasks, cancel = change_tasks, pause = set_paused,
  resume = set_paused,
}

--- Checks the command line. Returns what to do with the queue's state, or false if it names none
--- of these options.
---@param given table
---@return (fun(state: sediment.queue.state): integer)|false|nil, string?, string?
function queue_tasks.action(given)
  local method = method_of(given)
  local which = {
    key = given.key, partition = given.partition, offset = given.offset, state = given.state,
    limit = given.limit,
  }
  if given.limit and not given.tasks then return nil, "only --tasks takes --limit", "usage" end
  if given.tasks or given.run or given.cancel then
    local is_valid, checked = pcall(options.selector, method, which)
    if not is_valid then return nil, tostring(checked):match "%((.*)%)$", "usage" end
    which = checked
  elseif next(which) then
    return nil, MISPLACED, "usage"
  end
  if not method then return false end
  return function(state)
    local _, key_format = declared.find(state.store, state.topic_name)
    which.key = formats.encoder(key_format, "key", "usage")(given.key)
    ACTIONS[method](state, given, which, method)
    return 0
  end
end

return queue_tasks
