-- A topic keeps the last value of each flag, and all workers read them from one shared table. They see a put as soon as it returns, and
-- `follow` picks up what other programs append.
local sediment = require "resty.sediment"

local feature_flags = {}

local state

function feature_flags.open(folder)
  local store = assert(sediment.open(folder))
  assert(store:topic("flags", { cleanup_policy = "compact", segment_ms = "1d" }))
  state = assert(store:table("flags", { shared = true, follow = true }))
end

-- The value of a flag, nil when it has none. In any phase.
function feature_flags.get(name)
  return state:get(name)
end

function feature_flags.list()
  local lines = {}
  for name, value in state:pairs() do lines[#lines + 1] = name .. " = " .. value .. "\n" end
  table.sort(lines)
  ngx.print(lines)
end

-- A flag is durable when the request is answered. Without a value it goes.
local function set(name, value)
  local offset, message, code
  if value then offset, message, code = state:put(name, value, { sync = true })
  else offset, message, code = state:delete(name, { sync = true }) end
  if offset then return ngx.exit(204) end
  if code == "too_large" then return ngx.exit(413) end
  ngx.log(ngx.ERR, "flag ", name, ": ", message)
  ngx.exit(503)
end

local METHODS = {
  GET = function(name)
    local value = feature_flags.get(name)
    if not value then return ngx.exit(404) end
    ngx.say(value)
  end,
  PUT = function(name)
    ngx.req.read_body()
    set(name, ngx.req.get_body_data() or "")
  end,
  DELETE = function(name) set(name, nil) end,
}

function feature_flags.serve(name)
  local method = METHODS[ngx.req.get_method()]
  if not method then return ngx.exit(405) end
  method(name)
end

return feature_flags
