-- A counter for each client, which expires a minute after the request that created it.
local LIMIT, WINDOW_MS = 20, 60000

local store = assert(require("resty.sediment").open(ngx.config.prefix() .. "store"))
local counters = assert(store:kv "counters")

return function(client)
  local count, message = counters:incr(client, 1, { init = 0, ttl = WINDOW_MS })
  if not count then return ngx.log(ngx.ERR, "not counted: ", message) end
  local left_ms = counters:ttl(client) or 0
  if left_ms > WINDOW_MS then counters:expire(client, WINDOW_MS) end -- It was set by hand.
  if count <= LIMIT then return end
  ngx.header["Retry-After"] = math.ceil(math.min(left_ms, WINDOW_MS) / 1000)
  return ngx.exit(429)
end
