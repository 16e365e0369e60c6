-- Writes the records of Debezium's PostgreSQL connector for a table that a test changes.
local Connector = { PLACEHOLDER = '"__debezium_unavailable_value"' }
Connector.__index = Connector

local function field(name, kind, logical, parameters)
  return ('{"type":"%s","optional":true%s%s,"field":"%s"}'):format(kind,
    logical and (',"name":"%s"'):format(logical) or "",
    parameters and ',"parameters":' .. parameters or "", name)
end
Connector.field = field

local function struct(fields, rest)
  return ('{"type":"struct","fields":[%s],%s}'):format(table.concat(fields, ","), rest)
end

--- `topic` gets the records. Without it they are collected in `records`.
function Connector.new(topic, ms)
  return setmetatable({
    topic = topic, records = {}, lsn = 1000, ms = ms or 1700000000000,
    key_fields = { field("id", "int32") },
    fields = { field("id", "int32"), field("name", "string"), field("bio", "string") },
  }, Connector)
end

function Connector:key(id)
  local payload = type(id) == "number" and ('{"id":%d}'):format(id) or id
  if self.is_bare then return payload end
  return ('{"schema":%s,"payload":%s}'):format(struct(self.key_fields, '"name":"t.Key"'), payload)
end

--- Begins the next change. With `is_same_time` it is in the same transaction as the last.
function Connector:advance(is_same_time)
  self.lsn, self.ms = self.lsn + 8, self.ms + (is_same_time and 0 or 1)
end

function Connector:value(op, after, snapshot)
  local source = ('{"connector":"postgresql","ts_ms":%.0f,"snapshot":"%s","db":"d","sequence":'
    .. '"[%s,\\"%d\\"]","schema":"public","table":"%s","lsn":%d}'):format(self.ms,
    snapshot or "false", op == "r" and "null" or ('\\"%d\\"'):format(self.lsn), self.lsn,
    self.table or "t", self.lsn)
  local payload = ('{"before":null,"after":%s,"source":%s,"op":"%s"}'):format(after or "null",
    source, op)
  if self.is_bare then return payload end
  local schema = struct({
    struct(self.fields, '"name":"t.Value","field":"before"'),
    struct(self.fields, '"name":"t.Value","field":"after"'), field("op", "string"),
  }, '"name":"t.Envelope"')
  return ('{"schema":%s,"payload":%s}'):format(schema, payload)
end

function Connector:send(key, value, headers, p)
  local count = self.topic and assert(self.topic:partitions()) or self.count or 1
  local place = self.place or require("sediment.topic.partitioner").partition
  local record = {
    key = key, value = value, headers = headers, timestamp = self.ms + (self.lag_ms or 5),
    partition = p or key and place("murmur2", key, count) or self.lsn % count,
  }
  table.insert(self.records, record)
  if self.topic and not self.is_held then self:deliver(record) end
  return record
end

function Connector:deliver(record)
  local options = { partition = record.partition, timestamp = record.timestamp }
  options.headers = record.headers
  assert(self.topic:append(record.key, record.value, options))
end

--- `bio` is JSON text.
function Connector.row(id, name, bio)
  return ('{"id":%d,"name":"%s","bio":%s}'):format(id, name, bio or "null")
end

function Connector:put(op, id, name, bio, snapshot)
  self:advance(self.is_one_transaction)
  return self:send(self:key(id), self:value(op, Connector.row(id, name, bio), snapshot))
end

local function delete(self, id, headers)
  self:send(self:key(id), self:value "d", headers)
  self:send(self:key(id), nil, headers)
end

--- All events of a snapshot have one position.
function Connector:snapshot(ids)
  self:advance()
  for i, id in ipairs(ids) do
    self:send(self:key(id), self:value("r", Connector.row(id, "n"), i == #ids and "last" or "true"))
  end
end

--- Reads a row while the next change's transaction is open, so that change has the lower LSN.
function Connector:read_incrementally(id, name, bio)
  local value = self:value("r", Connector.row(id, name, bio), "incremental")
  local commit = self.lsn + 8
  local sequence = ('"sequence":"[\\"%d\\",\\"%d\\"]"'):format(commit, commit + 4)
  value = value:gsub('"sequence":"%b[]"', sequence):gsub('"lsn":%d+', '"lsn":null')
  return self:send(self:key(id), value)
end

function Connector:delete(id)
  self:advance(self.is_one_transaction)
  delete(self, id)
end

function Connector:change_key(old, new, name, bio)
  self:advance(self.is_one_transaction)
  delete(self, old, { { "__debezium.newkey", ('{"id":%d}'):format(new) } })
  self:send(self:key(new), self:value("c", Connector.row(new, name, bio)),
    { { "__debezium.oldkey", ('{"id":%d}'):format(old) } })
end

--- A blocking snapshot keeps the position at which streaming has paused. Streaming then resumes
--- there, with a change that the snapshot has already seen.
function Connector:change_key_during_snapshot(old, new)
  local paused_ms = self.ms
  self.ms = paused_ms + 1000
  self:snapshot { new }
  self.ms, self.lag_ms = paused_ms, 2000
  self:change_key(old, new, "n")
  self.ms, self.lag_ms = paused_ms + 2000, nil
end

function Connector:truncate(p)
  self:advance(self.is_one_transaction)
  return self:send(nil, self:value "t", nil, p)
end

--- ALTER id TYPE bigint, which changes the bytes of every key.
function Connector:widen() self.key_fields = { field("id", "int64") } end

local function quote(bytes) return bytes and '"' .. bytes:gsub('["\\]', "\\%0") .. '"' or "null" end

--- The records as `cat --json` prints them: partition after partition.
function Connector:dump()
  local lines = {}
  for p = 0, (self.count or 1) - 1 do
    for _, r in ipairs(self.records) do
      local header = r.headers and r.headers[1]
      local headers = header and ('{"name":"%s","value":%s}'):format(header[1], quote(header[2]))
      lines[#lines + 1] = r.partition == p
        and ('{"partition":%d,"timestamp":%.0f,"key":%s,"value":%s,"headers":[%s]}\n'):format(p,
          r.timestamp, quote(r.key), quote(r.value), headers or "") or nil
    end
  end
  return table.concat(lines)
end

return Connector
