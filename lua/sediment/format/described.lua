-- The formats whose records name or contain their schema: connect, debezium and registry.
local Reader = require "sediment.changelog.reader"
local errors = require "sediment.base.errors"
local lua_value = require "sediment.format.lua_value"
local marks = require "sediment.serde.json.marks"
local registry = require "sediment.registry"
local reject = require("sediment.changelog.text").reject

local described = {}

local must = errors.must
local MIRROR = "; convert the topic with a row mirror (sediment copy --changelog)"
local TRUNCATION = "the format debezium cannot apply a truncation"
local PLACEHOLDER = "the event lacks the unchanged value of the column '%s'"

local function id_of(bytes) return registry.is_framed(bytes) and bytes:sub(2, 5) end

-- Gives the format `fetch` and `is_ready`, and returns what finds the codecs of its records. An id
-- that the registry does not know is remembered until a record has failed for it.
local function add_fetch(self, schemas)
  local known, unknown = {}, {}
  function self.is_ready(bytes)
    local id = id_of(bytes)
    return not id or known[id] and schemas:is_ready(bytes) or unknown[id] ~= nil
  end
  function self.fetch(bytes)
    local id = id_of(bytes)
    if not id or known[id] and schemas:is_ready(bytes) then return true end
    local done, message, code = schemas:fetch(bytes) ---@type any, any, string?
    if done then done, message, code = schemas:codec(bytes) end
    if not done and code ~= "invalid_record" then return nil, message, code end
    known[id], unknown[id] = done and true, not done and message or nil
    return true
  end
  local function codec(_, bytes)
    local id = id_of(bytes)
    local problem = id and unknown[id]
    if not (id and problem) then return schemas:codec(bytes) end
    unknown[id] = nil
    return nil, problem, "invalid_record"
  end
  return { codec = codec }
end

---@param part "key"|"value"
---@return sediment.format
function described.connect(part)
  local self, reader = { name = "connect" }, Reader.new { allows_null = true }
  function self.text(bytes) return (reader[part](reader, bytes)) end
  function self.parts(bytes) return reader:key(bytes) end
  function self.value(bytes)
    local text, schema = reader:value(bytes)
    return text and lua_value(text, schema)
  end
  return self
end

---@param store any
---@param topic? string
---@param on_gap? fun(problem: string) is called instead of failing at a truncation or placeholder
---@return sediment.format
function described.debezium(_, store, topic, on_gap)
  local self = { name = "debezium", has_keyless_events = true }
  local schemas = store and add_fetch(self, registry.of(store):of(topic, "value"))
  local reader = Reader.new { schemas = schemas }
  local function row_of(bytes)
    local change = reader:change(bytes) or {}
    local gap = change.action == "truncate" and TRUNCATION
      or change.unavailable and PLACEHOLDER:format(change.unavailable[1])
    if gap and not on_gap then reject("%s", gap .. MIRROR) end
    if gap and on_gap then on_gap(gap .. MIRROR) end
    return change.row, change.schema
  end
  function self.text(bytes) return (row_of(bytes)) end
  function self.value(bytes)
    local row, schema = row_of(bytes)
    return row and lua_value(row, schema)
  end
  return self
end

---@param part "key"|"value"
---@param store any
---@param topic? string
---@return sediment.format
function described.registry(part, store, topic)
  local self = { name = "registry" }
  local schemas = add_fetch(self, registry.of(store):of(topic, part))
  local reader = Reader.new { schemas = schemas, allows_null = true }
  local function decoder(method)
    return function(bytes)
      local codec, at = errors.must_all(schemas:codec(bytes))
      return must(assert(codec)[method](codec, bytes, at))
    end
  end
  function self.parts(bytes)
    if not registry.is_framed(bytes) then must(schemas:codec(bytes)) end
    return reader:key(bytes)
  end
  local function key(bytes) return (self.parts(bytes)) end
  self.text, self.value = part == "key" and key or decoder "json", decoder "decode"
  marks.uses_array_meta = true -- Its decoder does not report whether a value has arrays.
  return self
end

return described
