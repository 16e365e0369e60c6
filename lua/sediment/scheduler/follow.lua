-- Iterators that follow a log: who waits for more lets other requests run, and who is far behind does as he catches up.
local check = require "sediment.base.check"
local closed = require "sediment.base.closed"
local errors = require "sediment.base.errors"
local record_size = require "sediment.topic.record_size"

-- An iterator over what `next_record` gives, which may be called again when it has given nil. It waits where nothing came since the look
-- before. log_end(p), wait(offset, timeout_ms, p): topic:latest and topic:wait, which yield. `options` are those of records.
local function follow(scheduler, life, options, next_record, log_end_of, wait)
  local p, to, timeout_ms = check.position(options.partition) or 0, check.position(options.to) or math.huge, options.timeout_ms
  local pace, seen = scheduler:pacer()
  return function()
    while true do
      local offset, key, value, timestamp, headers = next_record()
      if offset ~= nil then
        pace(record_size(key, value, headers))
        if life.closed then errors.must(closed()) end
        return offset, key, value, timestamp, headers
      end
      local log_end = errors.must(log_end_of(p))
      if log_end ~= seen then seen = log_end
      elseif seen >= to or not errors.must(wait(seen, timeout_ms, p)) then return nil end
    end
  end
end

return follow
