-- When a key has expired, and how a write carries its deadline.
local check = require "sediment.base.check"
local core = require "sediment.core"
local less = require("sediment.table.shared.sorted_keys").less

local deadlines = {}

local HEADER, LATEST = "sediment.expires", 2 ^ 53 - 1
local NONE = {}
local FIXED = {} -- the metatable of headers that `fix` has ended with a deadline

--- One time for several reads, such as those of a transaction's run.
---@class sediment.table.instant
---@field now number|false the clock is read when the first deadline needs it
---@field deadline number the earliest one of the values that were found live

--- Reads at this instant also return the expired keys that have no tombstone yet.
---@type sediment.table.instant
deadlines.IGNORED = { now = -math.huge, deadline = -math.huge }

---@param tbl table
---@param instant? sediment.table.instant the default is the present
---@return number
function deadlines.now(tbl, instant)
  if tbl.time then return tbl.time end
  if not instant then return tbl.log.now(tbl.store) end
  instant.now = instant.now or tbl.log.now(tbl.store)
  return instant.now --[[@as number]]
end

---@param tbl table
---@param deadline integer
---@param instant? sediment.table.instant
---@return boolean
function deadlines.has_passed(tbl, deadline, instant)
  if deadline <= deadlines.now(tbl, instant) then return true end
  if instant and deadline < instant.deadline then instant.deadline = deadline end
  return false
end

-- Returns the pairs that append makes of the option `headers`, or nil if it would reject that.
local function header_list(headers)
  if type(headers) ~= "table" then return nil end
  local list, names, count = {}, {}, 0
  for name in pairs(headers) do
    count = count + 1
    if type(name) == "string" then names[#names + 1] = name end
  end
  for i, pair in ipairs(headers) do list[i] = type(pair) == "table" and pair or NONE end
  if count ~= #list and count ~= #names then return nil end
  table.sort(names, less)
  for _, name in ipairs(names) do
    local values = headers[name]
    if type(values) ~= "table" or not values[1] then values = { values } end
    for _, value in ipairs(values) do list[#list + 1] = { name, value } end
  end
  return list
end

--- The deadline that an append with these checked options would get now.
---@param options table
---@param now integer
---@return integer?
function deadlines.of(options, now)
  local ms = core.ttl_ms(options.ttl)
  if options.ttl ~= nil then return ms and now + ms end
  return options.headers and core.deadline(header_list(options.headers))
end

--- The deadline that these options of a table's write set, if they set nothing else.
---@param options table
---@param now fun(): integer
---@return integer?
function deadlines.only(options, now)
  local name, value = next(options) ---@type any, any
  if next(options, name) ~= nil then return nil end
  if name == "ttl" then return deadlines.of(options, now()) end
  if getmetatable(value) ~= FIXED or value[2] then return nil end
  return value[1][2]
end

--- Returns options with which a record gets exactly this deadline, or none.
---@param options? table
---@param deadline? integer
---@return table?
function deadlines.fix(options, deadline)
  if not (options or deadline) then return nil end
  options = check.copy_with(options or NONE, "ttl")
  local given, kept = options.headers == nil and NONE or header_list(options.headers), {}
  if not given then return options end
  for _, header in ipairs(given) do
    if header[1] ~= HEADER then kept[#kept + 1] = header end
  end
  if deadline then
    setmetatable(kept, FIXED)[#kept + 1] = { HEADER, math.max(1, math.min(deadline, LATEST)) }
  end
  options.headers = kept[1] and kept
  return next(options) and options
end

return deadlines
