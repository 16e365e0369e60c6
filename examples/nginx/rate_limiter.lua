-- Counts a client's requests for a minute from its first.
local LIMIT, WINDOW = 20, 60000
local store = assert(require("resty.sediment").open(ngx.config.prefix() .. "store"))
local counters = assert(store:kv "counters")

return function(client)
  local count, message = counters:incr(client, 1, { init = 0, ttl = WINDOW })
  if not count then return ngx.log(ngx.ERR, "not counted: ", message) end
  if (counters:ttl(client) or 0) > WINDOW then counters:expire(client, WINDOW) end -- Set by hand.
  if count <= LIMIT then return end
  ngx.header["Retry-After"] = math.ceil((counters:ttl(client) or 0) / 1000)
  return ngx.exit(429)
end
