-- Writes topics that declare their formats, and a view of one, for formats_spec.lua.
--     lua write_formats.lua DIRECTORY
local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))

local rows = { cleanup_policy = "compact", format = "json", key_format = "tuple" }
assert(assert(store:topic("rows", rows)):append({ 7, "a" }, { n = 1 }))
for _, name in ipairs { "int32", "int64", "double", "hex", "base64" } do
  assert(assert(store:topic(name, { format = name, key_format = name })):append("1234", "5678"))
end

local script = assert(io.open(arg[1] .. "/views.lua", "w"))
script:write [[
local function doubled(row) return 2 * (row.n or 0) end
return { group = "g", views = { doubled = { from = "rows", map = doubled } } }
]]
script:close()
local job = assert(store:job(arg[1] .. "/views.lua"))
assert(job:wait() and job:close())
assert(store:close())
