-- All workers read the flags from one table, and see each change at once, whoever has made it.
local store = assert(require("resty.sediment").open(ngx.config.prefix() .. "store"))
local flags = assert(store:kv "flags")

local feature_flags = {}

-- The value of a flag, nil when it has none. In any phase.
function feature_flags.get(name) return flags:get(name) end

function feature_flags.list()
  for name, value in flags:range() do ngx.say(name, " = ", value) end
end

function feature_flags.serve(name)
  local method = ngx.req.get_method()
  if method == "GET" then return ngx.say(flags:get(name) or ngx.exit(404)) end
  if method == "PUT" then
    ngx.req.read_body()
    if ngx.req.get_body_file() then return ngx.exit(413) end
    assert(flags:put(name, ngx.req.get_body_data() or "", { sync = true }))
  elseif method == "DELETE" then
    assert(flags:delete(name, { sync = true }))
  else
    return ngx.exit(405)
  end
  return ngx.exit(204)
end

return feature_flags
