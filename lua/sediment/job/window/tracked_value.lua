-- A decoded JSON table that folds edit in place. It keeps a shallow copy of each of its tables, so
-- it can find a fold's edits, pass only those through the format, and take them back. Lua reports
-- no writes to a plain table, so finding them visits every member, but allocates nothing.
local find_changes = require "sediment.job.window.find_changes"

local DEPTH_MAX = 50 -- far below the format's limit, which a member alone would not reach
local ESCAPED_BYTES = 6 -- the most that a byte of a name takes

--- The accepted state of one table. csrc/lua/run/changes.c reads the first three fields.
---@class sediment.window.node
---@field [1] table its members
---@field [2] integer their number
---@field [3] any its metatable
---@field table table
---@field depth integer

---@class sediment.window.tracked_value
---@field root table
---@field nodes table<table, sediment.window.node>
---@field changes any[] see core.find_changes
---@field log any[] a node, a key and the old value for each accepted change since `forget`
---@field length integer of `log`
local Tracked = {}
Tracked.__index = Tracked

-- Returns false if the table is nested too deeply.
local function track(nodes, t, depth)
  if depth > DEPTH_MAX then return false end
  local members, count = {}, 0
  for key, item in next, t do
    members[key], count = item, count + 1
    if type(item) == "table" and not track(nodes, item, depth + 1) then return false end
  end
  nodes[t] = { members, count, getmetatable(t), table = t, depth = depth }
  return true
end

---@param root any a value that was just decoded
---@return sediment.window.tracked_value?
function Tracked.new(root)
  local nodes = {}
  if type(root) ~= "table" or not track(nodes, root, 1) then return nil end
  return setmetatable({ root = root, nodes = nodes, changes = {}, log = {}, length = 0 }, Tracked)
end

local function changes_of(self)
  return self.changes, find_changes(self.nodes, self.changes, self.root, self.nodes[self.root])
end

local function count_change(node, key, value)
  return (value ~= nil and 1 or 0) - (node[1][key] ~= nil and 1 or 0)
end

local function set(node, key, value)
  node[2] = node[2] + count_change(node, key, value)
  node[1][key] = value
  rawset(node.table, key, value)
end

--- Takes back the edits that were not accepted.
function Tracked:restore()
  repeat -- A table that returns to its place may have edits of its own.
    local changes, length = changes_of(self)
    for i = 1, length, 3 do
      local node, key = changes[i], changes[i + 1]
      debug.setmetatable(node.table, node[3])
      if type(key) ~= "nil" then rawset(node.table, key, node[1][key]) end
    end
  until length == 0
end

--- Also takes back those that were accepted since `forget`.
function Tracked:undo()
  local log = self.log
  for i = self.length, 3, -3 do set(log[i - 2], log[i - 1], log[i]) end
  self:forget()
  self:restore()
end

function Tracked:forget() self.length = 0 end

-- Whether an object stays an object, and an array an array without holes.
local function keeps_kind(node, key, value, count)
  if node[2] == 0 or count == 0 then return false end
  if node[1][1] == nil then return type(key) == "string" end
  if type(key) ~= "number" or key < 1 or key % 1 ~= 0 then return false end
  return (key <= count) == (value ~= nil)
end

local function name_bytes(name)
  if name:find '[%c"\\]' then return ESCAPED_BYTES * (#name + 1) end
  return #name + ESCAPED_BYTES
end

-- Returns the new values and the size of the new names, or nil for an unusual change.
local function new_members(changes, length)
  local counts, values, bytes = {}, {}, 0
  for i = 1, length, 3 do
    local node = changes[i]
    counts[node] = (counts[node] or node[2]) + count_change(node, changes[i + 1], changes[i + 2])
  end
  for i = 1, length, 3 do
    local node, key, value = changes[i], changes[i + 1], changes[i + 2]
    if type(value) == "cdata" then return nil end -- A NULL pointer equals nil.
    if not keeps_kind(node, key, value, counts[node]) then return nil end
    local is_new_name = type(key) == "string" and node[1][key] == nil
    if is_new_name then bytes = bytes + name_bytes(key) end
    values[#values + 1] = value
  end
  return values, bytes
end

-- Replaces the new values by what they read back as. Returns the bytes that they may add.
local function convert(self, length, codec)
  local changes = self.changes
  local values, bytes = new_members(changes, length)
  if not values or #values == 0 then return bytes end
  local ok, text = pcall(codec.encode, values)
  if not ok then return nil end
  local copies, at = codec.decode(text, "", -1, -1), 0
  for i = 3, length, 3 do
    if changes[i] ~= nil then at, changes[i] = at + 1, copies[at + 1] end
    local is_table = type(changes[i]) == "table"
    if is_table and not track(self.nodes, changes[i], changes[i - 2].depth + 1) then return nil end
  end
  return bytes + #text
end

--- Makes `root` what it would read back as, and returns by how many bytes its encoding may have
--- grown. For an unusual edit, it returns nil and changes nothing.
---@param codec { encode: function, decode: function }
---@param room number the most that it may grow
---@return integer?
function Tracked:accept(codec, room)
  local changes, length = changes_of(self)
  local bytes = length == 0 and 0 or convert(self, length, codec)
  if not bytes or bytes > room then return nil end
  local log = self.log
  for i = 1, length, 3 do
    local node, key, n = changes[i], changes[i + 1], self.length
    log[n + 1], log[n + 2], log[n + 3], self.length = node, key, node[1][key], n + 3
    set(node, key, changes[i + 2])
  end
  return bytes
end

return Tracked
