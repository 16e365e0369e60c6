-- Turns a graph of types into the flat program of csrc/serde/program.h.
local core = require "sediment.core"

local program = {}

program.MEMBERS_MAX = 100000
program.DEPTH_MAX = 100

local KINDS, count = {}, 0
for kind in ([[json boolean int long float double string bytes enum null record array map union
  rest decimal big_decimal scaled_decimal uuid date time instant local_time period json_string
  index uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 message entry timestamp
  duration wrapper value field_mask any]]):gmatch "%S+" do
  KINDS[kind], count = count, count + 1
end

---@class sediment.serde.type
---@field kind string
---@field size? integer of a fixed type
---@field scale? integer of a decimal; a time's units per second; 1 for a closed enum
---@field members? sediment.serde.member[]

---@class sediment.serde.member
---@field name? string
---@field type? sediment.serde.type
---@field number? integer
---@field flags? integer
---@field oneof? integer

---@alias sediment.serde.run fun(bytes: string, at: integer, root: integer, mode: integer): ...

--- Stops the compiler. `sediment.serde.compile` returns the problem.
---@param problem string
---@param name? any what has the problem
---@param code? string
function program.reject(problem, name, code)
  local shown = tostring(name):sub(1, 200):gsub("[^ -~]", "?")
  error({ problem = problem:format(shown), code = code or "invalid_record" }, 0)
end

--- The positions of the members by their numbers, for a binary search. The first alias wins.
---@param members sediment.serde.member[]
---@return integer[]
local function by_number(members)
  local order = {}
  for i = 1, #members do order[i] = i end
  if not (members[1] and members[1].number) then return order end
  table.sort(order, function(a, b)
    local x, y = members[a].number, members[b].number
    return x < y or x == y and a < b
  end)
  return order
end

---@param list integer[]
local function append(list, a, b, c, d, e)
  local n = #list
  list[n + 1], list[n + 2], list[n + 3], list[n + 4], list[n + 5] = a, b, c, d, e
end

---@param roots sediment.serde.type[] distinct types, which get the numbers 0, 1 and so on
---@param array_meta? table the metatable of decoded arrays
---@return sediment.serde.run
function program.load(roots, array_meta)
  local queue, ids, types, members, names = {}, {}, {}, {}, {}
  local function id_of(t)
    if not ids[t] then ids[t], queue[#queue + 1] = #queue, t end
    return ids[t]
  end
  for _, root in ipairs(roots) do id_of(root) end
  for _, t in ipairs(queue) do
    local own = t.members or {}
    if #names + #own > 2 * program.MEMBERS_MAX then program.reject "it is too large" end
    append(types, KINDS[t.kind], t.size or -1, t.scale or 0, #names, #own)
    local order = by_number(own)
    for i, m in ipairs(own) do
      append(members, id_of(m.type or t), m.number or 0, m.flags or 0, m.oneof or 0, order[i] - 1)
      names[#names + 1] = m.name or ""
    end
  end
  return core.serde_load(types, members, names, array_meta)
end

return program
