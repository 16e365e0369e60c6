-- Writes the JSON that store:table, windows and checkpoints accepted up to release 0.9.0, for
-- lenient_spec.lua. Later releases reject some of it.
--     lua write_lenient.lua DIRECTORY
require("cjson").array_mt = {} -- With OpenResty's lua-cjson, decoded arrays had this metatable.

local WINDOWS = [[
local window
return {
  group = "names", topics = { "visits" }, exactly_once = true, checkpoint = false,
  init = function(_, store)
    local closed = assert(store:topic "closed")
    window = assert(store:window("open", {
      size_ms = 1000, grace_ms = 0,
      on_close = function(key, value) assert(closed:append(key, value.name)) end,
    }))
  end,
  on_record = function(record)
    window:add(record.key, record, function(_, r) return { name = r.value } end)
  end,
}
]]

local CHECKPOINT = [[
local copies
return {
  group = "first", topics = { "lists" }, format = "json", checkpoint = true,
  init = function(_, store) copies = assert(store:kv("copies", { format = "json" })) end,
  on_record = function(record, state)
    state.first = state.first or record.value
    assert(copies:put(record.key, state.first))
  end,
}
]]

local NOW = 1700000000000
local options = { background = false, clock = function() return NOW end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))

local function run(name, script)
  local file = assert(io.open(arg[1] .. "/" .. name, "w"))
  assert(file:write(script) and file:close())
  local job = assert(store:job(arg[1] .. "/" .. name))
  assert(job:wait() and job:close())
end

local deep = { 1 }
for _ = 2, 1000 do deep = { deep } end
local topic = assert(store:topic("rows", { cleanup_policy = "compact" }))
local rows = assert(store:table("rows", { format = "json", snapshot = true }))
assert(rows:put("binary", { ["Zo\195"] = "\255\0" }) and rows:put("bare binary", "\255"))
assert(rows:put("holes", { 1, nil, 3 }) and rows:put("slash", { "a/b" }))
assert(rows:put("float", { 2 ^ 60 }) and rows:put("bare float", 2 ^ 60) and rows:put("deep", deep))
assert(topic:append("id", "[18446744073709551615]") and rows:update())
assert(rows:put("id", rows:get "id") and rows:close())
assert(assert(store:table("rows", { format = "json", shared = true })):close())

for _, name in ipairs { "visits", "closed", "lists" } do
  assert(store:topic(name, { retention_ms = -1 }))
end
assert(store:topic("visits"):append("ana", "Zo\195", { timestamp = NOW }))
run("names.lua", WINDOWS)
assert(store:topic("lists"):append("before", "[[],{}]"))
run("first.lua", CHECKPOINT)
assert(store:close())
