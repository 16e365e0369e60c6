-- Groups that use the consumer protocol of KIP-848; Kafka's Java consumer is the member.
local real = require "kafka.real"

local CONSUMER = "echo $$; exec timeout 120 java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
  .. ' -cp "$SEDIMENT_CLASSPATH" org.apache.kafka.tools.consumer.ConsoleConsumer'
  .. " --bootstrap-server %s --topic %s --group %s --from-beginning"
  .. " --consumer-property group.protocol=consumer --consumer-property enable.auto.commit=%s"
  .. " --consumer-property auto.commit.interval.ms=100 2>&1"

describe("a KIP-848 group", function()
  local pipe, pid

  local function stop_member()
    if not pipe then return end
    real.run("kill " .. pid)
    pipe:read "*a"
    pipe:close()
    pipe = nil
  end

  after_each(function()
    stop_member()
    real.close_all()
  end)

  for _, commits in ipairs { true, false } do
    it("is empty only after its member has left, auto-commit " .. tostring(commits), function()
      local topic, store, name = real.topic_of()
      assert(topic:append("k", "consumed"))
      real.fails("not_found", store:group(name))
      pipe = assert(io.popen(CONSUMER:format(real.SERVERS, name, name, tostring(commits))))
      pid = pipe:read "*l"
      repeat until assert(pipe:read "*l", "the consumer exited") == "consumed"
      assert.equal(1, assert(store:group(name)).members)
      real.fails("busy", store:delete_group(name))
      stop_member()
      assert(real.await(60, function() return assert(store:group(name)).members == 0 end))
      assert.is_nil(store:group(name).members_estimated)
      assert.equal(commits, store:group(name).offsets[name] ~= nil)
    end)
  end
end)
