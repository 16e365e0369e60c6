-- What each call of calls.lua must answer. The contents are a Lua table of immutable entries.
local calls = require "rules.calls"

local Oracle = {}
Oracle.__index = Oracle

function Oracle.new(kind) return setmetatable({ kind = kind, entries = {}, now = 0 }, Oracle) end

function Oracle:copy()
  local copy = Oracle.new(self.kind)
  for key, entry in pairs(self.entries) do copy.entries[key] = entry end
  return copy
end

function Oracle:covers(key) return key:find(self.kind.prefix or "", 1, true) == 1 end

function Oracle:stored(key)
  local entry = self.entries[key]
  return entry and entry.n and self:covers(key) and entry or nil
end

-- What a transaction has written does not expire during its run.
function Oracle:live(key)
  local entry = self:stored(key)
  if not entry or self.run and entry.run == self.run then return entry end
  return (entry.deadline or math.huge) > self.now and entry or nil
end

function Oracle:set(key, n, is_object, deadline)
  self.entries[key] = {
    n = n, is_object = is_object, deadline = deadline, run = self.run, is_uncommitted = true,
  }
  return "ok"
end

function Oracle:commit()
  for _, entry in pairs(self.entries) do entry.is_uncommitted = false end
end

function Oracle:sweep(now)
  for key, entry in pairs(self.entries) do
    if not entry.is_uncommitted and (entry.deadline or math.huge) <= now then
      self.entries[key] = nil
    end
  end
end

local function shown(entry) return calls.shown(entry and (entry.is_object and entry or entry.n)) end

local function list(self, o, parity)
  local found = {}
  for _, key in ipairs(calls.KEYS) do
    local entry = self:live(key)
    local is_after = not o.after or key ~= o.after and (key < o.after) == (o.reverse or false)
    local is_inside = key >= (o.from or "") and key < (o.to or "z")
      and key:find(o.prefix or "", 1, true) == 1
    if entry and is_after and is_inside and entry.n % 2 == (parity or entry.n % 2) then
      table.insert(found, o.reverse and 1 or #found + 1, key .. " = " .. shown(entry))
    end
  end
  return table.concat(found, ", ", 1, math.min(#found, o.limit or #found))
end

local function count(self, parity)
  local n = 0
  for key, entry in pairs(self.entries) do
    if self:stored(key) and entry.n % 2 == (parity or entry.n % 2) then n = n + 1 end
  end
  return calls.shown(n)
end

local reads, writes = {}, {}

function reads.get(_, _, old) return shown(old) end
reads.entry = reads.get
function reads.count(self) return count(self) end
function reads.count_index(self, c) return count(self, c.n % 2) end
function reads.lookup(self, c) return list(self, {}, c.n % 2) end
function reads.pairs(self) return list(self, {}) end
function reads.range(self, c) return list(self, c.range) end
function reads.ceiling(self, c) return list(self, { from = c.key, limit = 1 }) end

function reads.floor(self, c)
  return list(self, { to = c.key .. "!", reverse = true, limit = 1 })
end

function reads.ttl(self, _, old)
  return calls.shown(old and (old.deadline or math.huge) - self.now)
end

function writes.put(self, c, old, deadline)
  if c.keep_ttl and not (old or c.ttl) then return "not_found" end
  if c.keep_ttl and old then deadline = old.deadline end
  return self:set(c.key, c.n, c.is_object, deadline)
end

function writes.add(self, c, old, deadline)
  return old and "conflict" or self:set(c.key, c.n, c.is_object, deadline)
end

function writes.delete(self, c) return self:set(c.key) end

function writes.edit(self, c, old)
  return old and old.is_object and self:set(c.key, old.n + c.n, true) or "no object"
end

function writes.expire(self, c, old, deadline)
  return old and self:set(c.key, old.n, old.is_object, deadline) or "not_found"
end

function writes.incr(self, c, old, deadline)
  if not (old or c.init) then return "not_found" end
  if old and old.is_object then return "invalid_record" end
  if old then deadline = old.deadline end
  local sum = (old and old.n or c.init) + c.n
  self:set(c.key, sum, false, deadline)
  return calls.shown(sum)
end

--- Deadlines are compared with `now`, and a ttl counts from `called_at`.
function Oracle:answer(call, now, called_at)
  self.now = now
  local old = self:live(call.key or "")
  if reads[call.method] then return reads[call.method](self, call, old) end
  if not self:covers(call.key) then return "readonly" end
  if call.expects == "other" or call.expects == "absent" and old then return "conflict" end
  return writes[call.method](self, call, old, call.ttl and (called_at or now) + call.ttl)
end

return Oracle
