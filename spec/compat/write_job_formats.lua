-- Writes a job with tables whose input declares its formats, for job_formats_spec.lua.
--     lua write_job_formats.lua DIRECTORY
local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))

assert(assert(store:topic("rows", { format = "json", key_format = "int32" })):append(7, { n = 1 }))

local script = assert(io.open(arg[1] .. "/job.lua", "w"))
script:write [[
local function add(record, db) assert(db.sums:incr(record.key, record.value.n, { init = 0 })) end
return { group = "g", topics = { "rows" }, tables = { sums = {} }, on_record = add }
]]
script:close()
local job = assert(store:job(arg[1] .. "/job.lua"))
assert(job:wait() and job:close())
assert(store:close())
