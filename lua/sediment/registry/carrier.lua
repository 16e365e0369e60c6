-- Saves the schemas of the records that a copy or a mirror transfers in its target.
local Schemas = require "sediment.registry.schemas"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"

-- Binary keys can look framed, so the ids that have been seen are forgotten at this count.
local SEEN_MAX = 10000
local RECHECK_MS = 1000

local function none_seen() return { key = {}, value = {} } end

---@param from sediment.registry.schemas
---@param to sediment.registry.schemas
---@param topic? string
---@param target_topic? string
---@return fun(records: any): true?, string?, string?
return function(from, to, topic, target_topic)
  local seen, count, recheck_at, has_any = none_seen(), 0, 0, from.endpoint ~= nil

  local function carry_one(bytes, part)
    local id = Schemas.id_of(bytes)
    if not id or seen[part][id] then return end
    local source = from:of(topic, part)
    local schema, message, code = errors.catch(source.obtain, source, id)
    -- The target may have it already, as after an import.
    local target = to:of(target_topic, part)
    local saved = code == "unavailable" and from.endpoint and target:find(id)
    if saved and saved.registry == from.endpoint.name and target:owns(saved) then
      schema, source.chosen[id] = saved, saved
    end
    if schema and source:owns(schema) then
      schema = check.copy_with(schema, "used_for", target.subject)
      if select(2, to:is_new(schema)) then source:check_apart(schema, to) end
    end
    local is_unknown = code == "invalid_record" or code == "unavailable" and not from.endpoint
    if not is_unknown then to:add(errors.must(schema, message, code)) end
    if count == SEEN_MAX then seen, count = none_seen(), 0 end
    seen[part][id], count = true, count + 1
  end

  local function carry(records)
    local place = to.saved.locate()
    if not (place.store or place.state_dir) then return true end
    -- The source may have saved more schemas. Checking a state_dir means opening it.
    if from.saved.locate().store or core.monotonic_ms() >= recheck_at then
      from.saved:refresh()
      has_any = has_any or next(from.saved.by_id) ~= nil
      seen, count, recheck_at = none_seen(), 0, core.monotonic_ms() + RECHECK_MS
    end
    for i = 1, has_any and #records or 0 do
      local record = records:record(i)
      carry_one(record.key, "key")
      carry_one(record.value, "value")
    end
    return true
  end

  return function(records) return errors.catch(carry, records) end
end
