-- Counts a client's requests for a minute from its first.
local LIMIT, WINDOW_MS = 20, 60000
local WINDOW = WINDOW_MS .. "ms"
local store = assert(require("resty.sediment").open(ngx.config.prefix() .. "store"))
local counters = assert(store:kv "counters")

return function(client)
  local count, message = counters:incr(client, 1, { init = 0, ttl = WINDOW })
  if not count then return ngx.log(ngx.ERR, "not counted: ", message) end
  local is_set_by_hand = (counters:ttl(client) or 0) > WINDOW_MS
  if is_set_by_hand then counters:expire(client, WINDOW) end
  if count <= LIMIT then return end
  ngx.header["Retry-After"] = math.ceil((counters:ttl(client) or 0) / 1000)
  return ngx.exit(429)
end
