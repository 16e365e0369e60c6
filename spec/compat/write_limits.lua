-- Converts a store of format 5, and gives it a limit and a topic with derived segments, for
-- limits_spec.lua.
--     lua write_limits.lua DIRECTORY closed
local archive = arg[0]:gsub("write_limits.lua$", "data/holds-5-0.9.0.tar.gz")
assert(os.execute(("tar --warning=no-timestamp -xzSf '%s' -C '%s' store"):format(archive, arg[1])))

local options = { background = false, clock = function() return 1700000000000 end }
local store = assert(require("sediment").open(arg[1] .. "/store", options))
assert(store:set_defaults { store_max_bytes = "128MiB" })
assert(store:topic("capped", { retention_ms = "4h", retention_bytes = "1GiB" }):append("k", "v"))
assert(store:close())
