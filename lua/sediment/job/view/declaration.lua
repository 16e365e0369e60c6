-- The field `views` of a script: its checks, and the plan that follows from it.
local check = require "sediment.base.check"
local core = require "sediment.core"
local memo_keys = require "sediment.metadata.memo_keys"

local declaration = {
  MEMO = memo_keys.SUFFIX,
  ON_CLUSTER = "views need a local store; mirror their inputs to one beside the readers, " ..
    "and run the script there",
}

local BESIDE = { views = true, group = true, format = true, schema = true }
local KINDS = { "map", "index", "sum", "collect" }
local FIELDS = { from = "string", with = "table", reduce = "function", decimals = "number" }
for _, kind in ipairs(KINDS) do FIELDS[kind] = "function" end

---@class sediment.view.plan
---@field order string[] the views, each after those that it reads
---@field depth integer the length of the longest chain of views
---@field code string a digest of all that is known of the script
---@field text_code string its first part, which is all that release 0.7.0 computes
---@field modules? string the rest
---@field is_known boolean an edit of the script changes that digest

--- Returns nil unless the view has exactly one kind.
---@param given table
---@return string?
function declaration.kind(given)
  local found = {}
  for _, kind in ipairs(KINDS) do found[#found + 1] = given[kind] and kind or nil end
  return #found == 1 and found[1] or nil
end

---@param given table
---@return string[] names of `from` and `with`
function declaration.inputs(given)
  return table.move(given.with or {}, 1, #(given.with or {}), 2, { given.from })
end

--- Tells a script with views from a file that defines a topic of that name.
---@param returned table
---@return boolean
function declaration.is_in(returned)
  for _, given in pairs(type(returned.views) == "table" and returned.views or {}) do
    if type(given) == "table" and (given.from or declaration.kind(given)) then return true end
  end
  return false
end

-- ---- checks ----

local function field_problem(given)
  for name, value in pairs(given) do
    if not FIELDS[name] then return check.unknown_option(name, FIELDS) end
    if type(value) ~= FIELDS[name] then
      return ("%s: %s expected, got %s"):format(name, FIELDS[name], check.shown(value))
    end
  end
  local count = 0
  for _ in pairs(given.with or {}) do
    count = count + 1
    if type(given.with[count]) ~= "string" then return "with: a list of names expected" end
  end
  if given.reduce and not given.collect then return "reduce needs collect" end
  local places = given.decimals
  if places and not (given.sum and places % 1 == 0 and places >= 1 and places <= 12) then
    return "decimals needs sum, and an integer from 1 to 12"
  end
  if given.from and declaration.kind(given) then return nil end
  return "from, and one of map, index, sum and collect expected"
end

local function name_problem(views, name)
  local is_legal, why = core.check_topic_name(views[name] and name .. declaration.MEMO or name)
  if is_legal then is_legal, why = core.check_topic_name(name) end
  if not is_legal then return why end
  if name:find "^__consumer_offsets$" or name:find "^__sediment" then
    return ("the name '%s' is reserved for internal use"):format(name)
  end
  if views[name:match "^(.*)%.memo$"] then return ("'%s' is the memo of a view"):format(name) end
end

local function view_problem(views, name)
  local problem = name_problem(views, name) or field_problem(views[name])
  if problem then return problem end
  for _, input in ipairs(declaration.inputs(views[name])) do
    problem = problem or name_problem(views, input)
  end
  return problem
end

local function script_problem(script)
  for name in pairs(script) do
    if not BESIDE[name] then return ("the script cannot also have '%s'"):format(tostring(name)) end
  end
  if not next(script.views) then return "NAME = { from = ... } expected" end
  for name, given in pairs(script.views) do
    local is_entry = type(name) == "string" and type(given) == "table"
    if not is_entry then return "NAME = { from = ... } expected for each" end
    local problem = view_problem(script.views, name)
    if problem then return name .. ": " .. problem end
  end
end

-- ---- the plan ----

-- Appends a view to `order` after those that it reads. Returns the length of that chain.
local function visit(views, name, order, depths)
  if depths[name] then return depths[name] end
  depths[name] = views[name] and math.huge or 0 -- Only a cycle finds that of a view.
  if not views[name] then return 0 end
  local depth = 1
  for _, input in ipairs(declaration.inputs(views[name])) do
    depth = math.max(depth, 1 + visit(views, input, order, depths))
  end
  order[#order + 1], depths[name] = name, depth
  return depth
end

local function digest(script, order, version)
  local parts = { { value = version }, { value = tostring(script.schema) } }
  for _, name in ipairs(order) do
    local given = script.views[name]
    local inputs = table.concat(declaration.inputs(given), " ")
    if given.decimals then inputs = ("%s /%d"):format(inputs, given.decimals) end
    parts[#parts + 1] = { key = name, value = declaration.kind(given) .. " " .. inputs }
  end
  return core.digest("", parts)
end

--- Sets the fields that `views` implies.
---@param script table
---@param version? string identifies the text and the arguments of its file
---@return string? problem
---@return sediment.view.plan?
function declaration.complete(script, version)
  if type(script.views) ~= "table" then return nil end
  local problem = script_problem(script)
  if problem then return "views: " .. problem end
  local order, depths, depth = {}, {}, 0
  for _, name in ipairs(check.sorted_keys(script.views)) do
    depth = math.max(depth, visit(script.views, name, order, depths))
    if depth == math.huge then return ("views: %s: from and with lead to a cycle"):format(name) end
  end
  local plan = { order = order, depth = depth, is_known = (version or script.schema) ~= nil }
  plan.text_code = digest(script, order, version and version:match "^[^+]*")
  plan.modules = version and version:match "%+(.+)"
  plan.code = plan.text_code .. (plan.modules or "")
  script.from, script.on_record = check.sorted_keys(depths), error -- job/view takes the records.
  script.exactly_once, script.checkpoint, script.schema = true, false, script.schema or plan.code
  return nil, plan
end

return declaration
