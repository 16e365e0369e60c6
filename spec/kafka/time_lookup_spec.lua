-- What a lookup by time downloads when the broker finds nothing. contract/partitions.lua checks its
-- results.
local real = require "kafka.real"
local relay = require "kafka.relay"
local sediment = require "sediment"

local TIME, BATCHES, BATCH_RECORDS, VALUE = 1700000000000, 200, 100, ("v"):rep(200)
local LOG_BYTES = BATCHES * BATCH_RECORDS * #VALUE

describe("a lookup of a time after all records", function()
  local linked

  after_each(function()
    if linked then linked:close() end
    relay.close_all()
    real.close_all()
  end)

  for order, step_ms in pairs { rising = 1, equal = 0, falling = -1 } do
    it(("does not scan a trimmed log whose timestamps are %s"):format(order), function()
      local topic, _, name = real.topic_of { retention_ms = -1 }
      for i = 1, BATCHES do
        local batch, record = {}, { value = VALUE, timestamp = TIME + i * step_ms }
        for j = 1, BATCH_RECORDS do batch[j] = record end
        assert(topic:append_batch(batch))
      end
      assert(topic:delete_records(1))
      local link = relay.start()
      linked = assert(sediment.open(link.path))
      assert.same({}, { linked:topic(name):offset_for_time(TIME + 1000) })
      local downloaded = link:counts().down
      assert.is_true(downloaded < LOG_BYTES / 4, downloaded)
    end)
  end
end)
