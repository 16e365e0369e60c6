-- A table that changes at random, with its connector, which sometimes restarts and repeats events.
local Connector = require "changelog.connector"

local Database = {}
Database.__index = Database

function Database.new(connector, seed)
  return setmetatable({ connector = connector, rows = {}, seed = seed, serial = 0 }, Database)
end

function Database:random(n)
  self.seed = self.seed * 48271 % 2147483647
  return math.floor(self.seed / 7) % n + 1
end

function Database:change()
  local connector, rows = self.connector, self.rows
  local id, other, kind = self:random(12), self:random(12), self:random(40)
  self.serial, connector.is_one_transaction = self.serial + 1, self:random(3) == 1
  local row, name, bio = rows[id], "n" .. self.serial, ('"b%d"'):format(self.serial)
  if kind == 1 and self.truncates then
    connector:truncate(self:random(connector.count or assert(connector.topic:partitions())) - 1)
    self.rows = {}
  elseif kind == 2 and self.moves then
    connector:widen()
  elseif not row or kind <= 12 then
    connector:put(row and "u" or "c", id, name, bio)
    rows[id] = { name = name, bio = bio }
  elseif kind <= 26 then
    if kind <= 16 and self.rereads then connector:read_incrementally(id, row.name, row.bio) end
    connector:put("u", id, name, self.is_full and row.bio or Connector.PLACEHOLDER)
    row.name = name
  elseif kind <= 32 and not rows[other] then
    connector:change_key(id, other, row.name, self.is_full and row.bio or Connector.PLACEHOLDER)
    rows[id], rows[other] = nil, row
  else
    connector:delete(id)
    rows[id] = nil
  end
end

--- Sends the last records again, as a connector does after a crash.
function Database:repeat_events()
  local records = self.connector.records
  local from = math.max(1, #records - self:random(6))
  while from > 1 and records[from].headers do from = from - 1 end
  while from > 1 and not records[from].value do from = from - 1 end
  for i = from, #records do self.connector:deliver(records[i]) end
end

--- By key, the JSON text of each row.
function Database:select()
  local rows = {}
  for id, row in pairs(self.rows) do
    rows[("%d"):format(id)] = Connector.row(id, row.name, row.bio)
  end
  return rows
end

return Database
