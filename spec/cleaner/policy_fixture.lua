-- Topics with a policy script.
local support = require "support"

local fixture = {}

-- A compacted topic t with the script, in a store of its own; also returns the store.
function fixture.scripted(script, config, options)
  local store = support.open(nil, options)
  assert(store:policy("p", script))
  local given = { cleanup_policy = "compact", policy_script = "p" }
  for name, value in pairs(config or {}) do given[name] = value end
  return assert(store:topic("t", given)), store
end

function fixture.clean(topic, now) return assert(topic:compact { force = true, now = now }) end
function fixture.words(topic, ...) return support.words(topic:records(...)) end
function fixture.stats(topic) return topic:stats().partitions[0] end

-- Appends each word, "a=1" or "a-", and rolls.
function fixture.segment(topic, text)
  for key, value in text:gmatch "(%w+)([=-]%w*)" do
    assert(topic:append(key, value:sub(1, 1) == "=" and value:sub(2) or nil))
  end
  assert(topic:roll())
end

return fixture
