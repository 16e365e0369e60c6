-- The topic config retention.groups.
local check = require "sediment.base.check"

local retention_groups = {}

--- The groups that a topic waits for. A cluster's topics have none.
---@param config table<string, any> by dotted name
---@return string[]
function retention_groups.of(config)
  local names = {}
  for name in (config["retention.groups"] or ""):gmatch "[^,]+" do names[#names + 1] = name end
  return names
end

---@param config table<string, any>
---@param group string
---@return boolean
function retention_groups.has(config, group)
  return check.contains(retention_groups.of(config), group)
end

--- The groups that have not read all offsets before `to`; nil if there are none.
---@param holds { group: string, offset: integer? }[] as from core.holds
---@param to integer
---@return string[]?
function retention_groups.behind(holds, to)
  local names = {}
  for _, hold in ipairs(holds) do
    if (hold.offset or 0) < to then names[#names + 1] = hold.group end
  end
  return names[1] and names
end

--- The holds that compaction and scripts wait for.
---@param holds table[] as from core.holds
---@return table[]
function retention_groups.on_values(holds)
  local list = {}
  for _, hold in ipairs(holds) do
    if not hold.tombstones_only then list[#list + 1] = hold end
  end
  return list
end

--- "group 'a'" or "groups 'a', 'b'"
---@param names string[]
---@return string
function retention_groups.phrase(names)
  return ("group%s '%s'"):format(names[2] and "s" or "", table.concat(names, "', '"))
end

return retention_groups
