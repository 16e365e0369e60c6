-- Writes a job whose on_done replaces a summary row, and its script, for summary_spec.lua.
--     lua write_summary.lua DIRECTORY
local SCRIPT = [[
return { group = "count", topics = { "users" }, tables = { names = {}, summary = {} },
  on_record = function(record, db)
    if not record.value then return assert(db.names:delete(record.key)) end
    assert(db.names:put(record.key, record.value))
  end,
  on_done = function(db) assert(db.summary:put("users", db.names:count())) end,
}]]

local file = assert(io.open(arg[1] .. "/count.lua", "w"))
assert(file:write(SCRIPT) and file:close())
local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))
local users = assert(store:topic("users", { cleanup_policy = "compact", delete_retention_ms = 0 }))
for _, name in ipairs { "a", "b", "c" } do assert(users:append(name, "x")) end
local job = assert(store:job(arg[1] .. "/count.lua"))
assert(job:wait() and job:close() and store:close())
