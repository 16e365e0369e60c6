-- Remembers the plans of a local store's kvs, so that a request handler can call store:kv or
-- store:view without repeating their checks. Each call still returns a handle of its own.
--
-- A plan depends only on the program's options and on what sediment.topics says of the topic: its
-- id, configs, kind, formats and view status. One version number covers all of that file, and any
-- change of it ends every plan. Do not add a check to an open that depends on anything else.
local core = require "sediment.core"

local plans = {}

local PLANS_PER_NAME = 4
local NONE = {}
local next = next

-- Tables with other options, such as `follow`, are meant to stay open.
local REUSABLE = { format = true, key_format = true, decode = true, ordered = true, shared = true }

-- By store and name, the recent plans. Only their handles keep them alive, since the topic of a
-- plan keeps files open even after it was deleted.
---@type table<any, table<string, sediment.table.plan[]>>
local recent = setmetatable({}, { __mode = "k" })

local function has_options(plan, given)
  local own, count = plan.given, 0
  for name, value in next, given do
    if own[name] ~= value then return false end
    count = count + 1
  end
  return count == plan.option_count
end

local function is_plain_table(given) return type(given) == "table" and not getmetatable(given) end

--- Returns what `keep` needs of the options, or nil if their plan is not to be reused. Call it
--- before the open, which can yield to a request that changes the program's table.
---@param given? table already checked
---@return table?
function plans.copy_options(given)
  if given and getmetatable(given) then return nil end
  local copy = {}
  for name, value in pairs(given or NONE) do
    if not REUSABLE[name] then return nil end
    copy[name] = value
  end
  return copy
end

local function is_valid(plan)
  return core.config_version(plan.topic) == plan.version and core.check_in_place(plan.topic)
end

--- Returns the plan of an earlier open with equal options, if nothing has changed since.
---@param store any
---@param name any
---@param given any the program's options, unchecked
---@return sediment.table.plan?
function plans.find(store, name, given)
  local list = (recent[store] or NONE)[name]
  if not list or given ~= nil and not is_plain_table(given) then return nil end
  for i = 1, #list do
    local plan = list[i]
    if has_options(plan, given or NONE) then return is_valid(plan) and plan or nil end
  end
end

--- Call it for a topic that will pass the checks of a kv until its configs change.
---@param plan sediment.table.plan
---@param given table from `copy_options`
---@param version integer of the configs, from before the first check
function plans.keep(plan, given, version)
  plan.given, plan.option_count, plan.version = given, 0, version
  if not is_valid(plan) then return end
  for _ in pairs(given) do plan.option_count = plan.option_count + 1 end
  recent[plan.store] = recent[plan.store] or setmetatable({}, { __mode = "v" })
  local list = recent[plan.store][plan.name]
  if not list or list[1].version ~= version then list = {} end
  table.insert(list, 1, plan)
  list[PLANS_PER_NAME + 1] = nil
  recent[plan.store][plan.name], plan.siblings = list, list
end

return plans
