-- Describes a store's contents as lines of text. It needs only the API of release 0.1, so that
-- every version describes the same store in the same way.
local function line(...)
  local fields = {}
  for i = 1, select("#", ...) do
    local field = select(i, ...)
    fields[i] = type(field) == "number" and ("%.17g"):format(field) or tostring(field)
  end
  return (table.concat(fields, " "):gsub("[^ -~]", function(c) return "\\" .. c:byte() end))
end

-- The conversion saves the former built-in values, which the releases that had them did not list.
local FORMER = { ["retention.ms"] = 604800000, ["max.compaction.lag.ms"] = 2 ^ 63 }

local function is_built_in(config, entry)
  if entry.source == "default" or entry.source == "derived" then return true end
  return entry.source == "store" and FORMER[config] ~= nil and entry.value + 0.0 == FORMER[config]
end

local function dump_topic(add, name, topic)
  for config, entry in pairs(topic:describe()) do
    if not is_built_in(config, entry) then
      add("config", name, config, entry.value, entry.source)
    end
  end
  local bytes = topic:config().format and "string" -- Earlier releases lack these options.
  for p = 0, topic:partitions() - 1 do
    local range = { partition = p, format = bytes, key_format = bytes }
    add("partition", name, p, topic:earliest(p), topic:stats().partitions[p].purge_floor)
    for offset, key, value, timestamp, headers in topic:records(range) do
      add("record", name, p, offset, key, value, timestamp)
      for i, header in ipairs(headers or {}) do
        add("header", name, p, offset, i, header[1], header[2])
      end
    end
  end
end

return function(store)
  local lines = {}
  local function add(...) lines[#lines + 1] = line(...) end
  for _, name in ipairs(assert(store:topics())) do
    dump_topic(add, name, assert(store:topic(name)))
  end
  for _, name in ipairs(assert(store:policies())) do
    add("policy", name, (assert(store:policy(name))))
  end
  for _, name in ipairs(assert(store:groups())) do
    for topic, commits in pairs(assert(store:group(name)).offsets) do
      for p, commit in pairs(commits) do
        add("commit", name, topic, p, commit.offset, commit.metadata, commit.timestamp)
      end
    end
  end
  for name, value in pairs(store.defaults and assert(store:defaults()) or {}) do
    add("default", name, value)
  end
  table.sort(lines)
  return lines
end
