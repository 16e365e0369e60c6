-- Only a local store has queues; spec/queue has their cases.
local contract = require "contract.store"
local scripts = require "scripts"
local support = require "support"

it("has queues, or names the mirror", function()
  local topic, store, name = contract.topic {}
  assert(topic:append("k", "v"))
  local queue, message, code = store:queue(name, { group = "g" })
  local output, errors, status =
    scripts.sediment(support.foreign(), "queue", name, "--store", contract.location())
  if contract.kind == "cluster" then
    assert.same({ nil, "unsupported" }, { queue, code })
    assert.matches("mirror the topic into a local store", message)
    assert.same({ "", 1 }, { output, status })
    assert.matches("no queues; mirror the topic into a local store", errors)
  else
    assert.same({ "", 0 }, { errors, status })
    assert.matches("\ng +1 +1 ", output)
    assert.equal("v", queue:take().records[1].value)
    assert(queue:close())
  end
end)
