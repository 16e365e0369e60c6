-- consumer:records { reuse = true }: refills one record table. With a record, a local backend may
-- grant a lease (csrc/lua/bulk/lease.c) for the following ones, which then need no table at all.
-- Other records are copied from the tables of the ordinary iterator.
local compiled = require "sediment.topic.compiled"
local iterator = require "sediment.consumer.iterator"

local FIELDS = { "topic", "partition", "offset", "timestamp", "key", "value", "headers" }

local function nothing() end

--- Returns a function that returns offset, timestamp, key, value and headers, and what to pass it.
---@type fun(lease: any): function, any
local open_lease = function(lease) return lease:iterator() end

---@param ffi any
local function new_open_compiled(ffi)
  local step, string_at = compiled.bind("lease_step", "int", "void *"), ffi.string
  local View = ffi.typeof([[struct {
    const char *class_name;
    $ reader;
    int32_t count;
    bool is_ahead, is_stopped;
  } *]], compiled.Reader)

  local function next_fields(lease)
    local view = ffi.cast(View, lease)
    if step(view) == 0 then return nil end
    local r, key, value = view.reader, nil, nil
    if r.header_count > 0 then return lease:fields() end
    if r.key_size >= 0 then key = string_at(r.key, r.key_size) end
    if r.value_size >= 0 then value = string_at(r.value, r.value_size) end
    local offset, timestamp = tonumber(r.offset), tonumber(r.timestamp)
    r.busy = false
    if view.is_stopped then return nil end
    view.is_ahead, view.count = false, view.count + 1
    return offset, timestamp, key, value
  end

  return function(lease) return next_fields, lease end
end

if compiled.ffi then open_lease = new_open_compiled(compiled.ffi) end

---@param every? integer
---@param timeout_ms number
---@param of sediment.consumer.iteration
---@return fun(): table?
return function(every, timeout_ms, of)
  local record, next_fields = {}, nothing ---@type table, function
  local lease, argument, place, topic, partition
  local read, life, loop, run = of.read, of.life, of.loop, nil

  of.read = function(wait_ms, max)
    local list, second, code = read(wait_ms, max, true)
    if list and list.lease then lease, place = list.lease, second end
    return list, second, code
  end
  local next_table, count_returned = iterator(every, timeout_ms, of)

  local function read_on()
    loop.record = false
    of.check_open()
    if lease then
      local count = lease:stop()
      lease, next_fields = nil, nothing
      count_returned(count)
      of.count_leased(count)
    end
    local fresh = next_table()
    run = life.run
    if not fresh then return nil end
    if lease then
      topic, partition, next_fields, argument = fresh.topic, fresh.partition, open_lease(lease)
    end
    for i = 1, #FIELDS do record[FIELDS[i]] = fresh[FIELDS[i]] end
    record.raw_key, record.raw_value = fresh.raw_key, fresh.raw_value
    return record
  end

  -- Every field is set each time, because the loop may have changed it.
  return function()
    if life.run and life.run ~= run then return read_on() end
    local offset, timestamp, key, value, headers = next_fields(argument)
    if not offset then return read_on() end
    place.position = offset + 1
    loop.record = record
    record.topic = topic
    record.partition = partition
    record.offset = offset
    record.timestamp = timestamp
    record.key = key
    record.value = value
    if headers or record.headers ~= nil then record.headers = headers end
    return record
  end
end
