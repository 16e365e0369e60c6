-- Writes what jobs save for their stops, for origins_spec.lua. origin_jobs.lua has their scripts.
--     lua write_origins.lua DIRECTORY
local jobs = require "compat.origin_jobs"

local store = assert(require("sediment").open(arg[1] .. "/store", {
  background = false, clock = function() return 1700000000000 end,
}))
local input = assert(store:topic("t", { cleanup_policy = "compact" }))

local function run(script, options)
  local job = assert(store:job(script, options))
  local is_done = job:wait()
  assert(job:close())
  return is_done
end

-- Only a record without the word `exempt`, as format 5 has it, gains exempt tables.
local function downgrade(key)
  local topic, record = assert(store:topic "__sediment_jobs"), nil
  for _, name, value in topic:records() do
    if name == key then record = value end
  end
  assert(topic:append(key, (record:gsub(" exempt=%S+", ""))))
end

assert(input:append("a", "1") and input:append("b", "2"))
assert(assert(store:kv "loaded"):put("stock", "9"))
for _, name in ipairs { "loaded", "hooked", "current", "checkpointed", "refilling", "exempt" } do
  assert(run(jobs[name]()))
end
assert(not run(jobs.refilling "b", { from = "earliest" }))
downgrade "job/exempt"
assert(run(jobs.exempt(true)))
assert(store:close())
