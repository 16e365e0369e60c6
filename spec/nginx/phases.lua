-- Runs inside nginx: makes every call of resty.sediment in the phase that asks for it, and remembers which raised.
local sediment = require "resty.sediment"

local phases = { outcomes = {} }

-- A cluster has no saved defaults; any other failure is an error.
local function unless_unsupported(result, message, code) return code == "unsupported" or assert(result, message) end

local store, topic, state, saved, extra
local consumers = {}                      -- phase -> its consumer: some phases yield to others

local function consumer() return consumers[ngx.get_phase()] end

local queues = {}                         -- the same for queues, each on a topic of its own

-- Calls a method of this phase's queue with a new task.
local function with_task(method)
  return function()
    local own = queues[ngx.get_phase()]
    if not own then return end
    assert(own.topic:append("k", "v"))
    assert(own.queue[method](own.queue, assert(own.queue:take())))
  end
end

local function with_queue(method, argument)
  return function()
    local own = queues[ngx.get_phase()]
    if own then assert(not select(2, own.queue[method](own.queue, argument))) end
  end
end

local function appends(tx) tx:append(topic, "k", "v") end

local CALLS = {
  { "open", function() return sediment.open(phases.path) end },
  { "topic", function() return store:topic("t", {}) end },
  { "append", function() return topic:append("k", "v") end },
  { "append_batch", function() return topic:append_batch { { key = "k", value = "v" } } end },
  { "append{sync=true}", function() return topic:append("k", "v", { sync = true }) end },
  { "append_batch{sync=true}", function() return topic:append_batch({ { key = "k", value = "v" } }, { sync = true }) end },
  { "append_async", function() return assert(topic:append_async("k", "v")) end },
  { "append_async{sync=true}", function() return assert(topic:append_async("k", "v", { sync = true })) end },
  { "pending:wait", function() return assert(topic:append_async("k", "v", { sync = true }):wait()) end },
  { "pending", function() return store:pending() end },
  { "deliver", function() return store:deliver() end },
  { "records", function() return topic:records()() end },
  { "record", function() return topic:record(0, 0) end },
  { "records{follow=true}", function() return topic:records { from = "latest", follow = true, timeout_ms = 1 } () end },
  { "wait(offset, 0)", function() return topic:wait(topic:latest(), 0) end },
  { "wait", function() return topic:wait(topic:latest(), 1) end },
  { "earliest", function() return topic:earliest() end },
  { "latest", function() return topic:latest() end },
  { "partitions", function() return topic:partitions() end },
  { "offset_for_time", function() return topic:offset_for_time(0) end },
  { "segments", function() return topic:segments() end },
  { "config", function() return topic:config() end },
  { "describe", function() return topic:describe() end },
  { "stats", function() return store:stats() and topic:stats() end },
  { "events", function() return unless_unsupported(store:events()) end },
  { "metrics", function() return store:metrics() end },
  { "topics", function() return store:topics() end },
  { "defaults", function() return unless_unsupported(store:defaults()) end },
  { "set_defaults", function() return unless_unsupported(store:set_defaults { retention_ms = -1 }) end },
  { "unset_defaults", function() return unless_unsupported(store:unset_defaults { "retention.ms" }) end },
  { "policies", function() return store:policies() end },
  { "policy", function() return store:policy("p", "return { key = function() end }") end },
  { "alter", function() return topic:alter { retention_ms = -1 } end },
  { "roll", function() return topic:roll() end },
  { "delete_topic", function() return store:delete_topic("none", { if_exists = true }) end },
  { "table", function()
    local opened = assert(store:table "t")
    state = state or opened
  end },
  { "kv", function() return store:kv "pairs" end },
  { "view", function() return unless_unsupported(store:view "absent") end },
  { "table{snapshot=}", function() saved = assert(store:table("t", { snapshot = true })) end },
  { "update", function() return state and state:update() end },
  { "put", function() return state and state:put("k", "v") end },
  { "put{sync=true}", function() return state and state:put("k", "v", { sync = true }) end },
  { "transaction", function() return unless_unsupported(store:transaction(appends)) end },
  { "transaction{sync=true}", function() return unless_unsupported(store:transaction(appends, { sync = true })) end },
  { "table:wait", function() return state and state:wait(1) end },
  { "table:wait(0)", function() return state and state:wait(0) end },
  { "watcher:poll", function() return state and state:watch():poll(1) end },
  { "watcher:poll(0)", function() return state and state:watch():poll(0) end },
  { "snapshot", function() return saved and saved:snapshot() end },
  { "get", function() return state and state:get "k" end },
  { "consumer", function()
    local phase = ngx.get_phase()
    consumers[phase] = assert(store:consumer { group = phase, topics = { "t" } })
  end },
  { "poll", function() return consumer() and assert(consumer():poll()) end },
  { "poll{timeout_ms=}", function() return consumer() and assert(consumer():poll { timeout_ms = 1 }) end },
  { "commit", function() return consumer() and assert(consumer():commit()) end },
  { "committed", function() return consumer() and consumer():committed "t" end },
  { "position", function() return consumer() and assert(consumer():position "t") end },
  { "seek", function() return consumer() and assert(consumer():seek("t", 0, "latest")) end },
  { "pause", function() return consumer() and assert(consumer():pause "t") end },
  { "resume", function() return consumer() and assert(consumer():resume "t") end },
  { "assignment", function() return consumer() and assert(consumer():assignment()) end },
  { "lag", function() return consumer() and assert(consumer():lag()) end },
  { "consumer:records{follow=true}", function() return consumer() and consumer():records { follow = true, timeout_ms = 1 } () end },
  { "commit(nil,{sync=true})", function() return consumer() and assert(consumer():commit(nil, { sync = true })) end },
  { "consumer:close", function() return consumer() and assert(consumer():close()) end },
  { "job", function()
    local job, message, code = store:job { group = "job", topics = { "t" }, on_record = type }
    return unless_unsupported(job and job:stats() and job:close(), message, code)
  end },
  { "queue", function()
    local name = "queue-" .. ngx.get_phase()
    local _, own = pcall(store.topic, store, name, {}) -- `topic` has a row of its own.
    local queue, message, code = store:queue(name, { group = name })
    queues[ngx.get_phase()] = queue and { queue = queue, topic = own }
    return unless_unsupported(queue, message, code)
  end },
  { "take", with_queue "take" },
  { "take{timeout_ms=}", with_queue("take", { timeout_ms = 1 }) },
  { "ack", with_task "ack" },
  { "retry", with_task "retry" },
  { "reject", with_task "reject" },
  { "extend", with_task "extend" },
  { "queue:stats", with_queue "stats" },
  { "queue:tasks", with_queue "tasks" },
  { "queue:run", with_queue("run", { state = "ready" }) },
  { "queue:cancel", with_queue("cancel", { state = "ready" }) },
  { "queue:pause", with_queue "pause" },
  { "queue:resume", with_queue "resume" },
  { "work", with_queue("work", type) },
  { "queue:close", with_queue "close" },
  { "window", function() return store:window("w", {}) end },
  { "groups", function() return store:groups() end },
  { "group", function() return store:group "g" end },
  { "delete_group", function() return store:delete_group "none" end },
  { "flush", function() return topic:flush() end },
  { "delete_records", function() return topic:delete_records(0) end },
  { "retain", function() return topic:retain() end },
  { "compact", function() return topic:compact() end },
  { "explain", function() return topic:explain() end },
  { "erase", function() return topic:erase "absent" end },
  { "maintain", function() return store:maintain() end },
  { "import", function() return store:import("i", "/nowhere") end },
  { "backup", function() return store:backup(phases.path .. "-backup") end },
  { "tier", function() return store:tier() end },
  { "claim_tier", function() return store:claim_tier() end },
  { "verify", function() return store:verify() end },
  { "close", function() return extra:close() end },
}

-- In the master the handles are made; in the worker they are used, and `extra` is one that may be closed.
function phases.begin(path)
  phases.path = path
  store = assert(sediment.open(path))
  topic = assert(store:topic("t", {}))
end

function phases.try()
  local phase = ngx.get_phase()
  if phases.outcomes[phase] then return end
  local opened, another = pcall(sediment.open, phases.path)      -- a cluster is not to be waited for in every phase
  extra = opened and phase ~= "init" and assert(another) or store
  local outcome = {}
  for _, call in ipairs(CALLS) do
    local done, message = pcall(call[2])
    outcome[call[1]] = done and "" or tostring(message)
  end
  phases.outcomes[phase] = outcome
end

-- Lines "phase<tab>call<tab>what it raised", in a file: the last phase has nobody to tell.
function phases.write(path)
  local f = assert(io.open(path, "w"))
  for phase, outcome in pairs(phases.outcomes) do
    for call, message in pairs(outcome) do f:write(phase, "\t", call, "\t", (message:gsub("%s", " ")), "\n") end
  end
  f:close()
end

return phases
