-- Each login is a key with a ttl. Requests renew it, and Sediment deletes it when they stop.
local login = {}

local IDLE_MS, RENEW_AFTER_MS = 30 * 60000, 60000
local COOKIE = "session=%s; Path=/; HttpOnly; SameSite=Strict%s" -- Add Secure when you use HTTPS.

local store = assert(require("resty.sediment").open(ngx.config.prefix() .. "store"))
local logins = assert(store:kv "logins")

-- A stand-in for your user database.
local function is_valid(user, password) return user == "ann" and password == "secret" end

local function new_token()
  local random = assert(io.open("/dev/urandom", "rb"))
  local bytes = random:read(24)
  random:close()
  return require("ngx.base64").encode_base64url(bytes)
end

-- The store has only hashes, so a copy of it reveals no token.
local function key_of(token) return ngx.encode_base64(ngx.sha1_bin(token or "")) end

function login.start()
  ngx.req.read_body()
  local form = ngx.req.get_post_args() or {}
  if not is_valid(form.user, form.password) then return ngx.exit(401) end
  local token = new_token()
  assert(logins:add(key_of(token), form.user, { ttl = IDLE_MS .. "ms" }))
  ngx.header["Set-Cookie"] = COOKIE:format(token, "")
  ngx.say("welcome, ", form.user)
end

--- Returns the user of this request, or nil.
function login.user()
  local key = key_of(ngx.var.cookie_session)
  local user, left = logins:get(key), logins:ttl(key)
  -- Unlike put, expire cannot undo a logout that another worker has just handled.
  if left and left < IDLE_MS - RENEW_AFTER_MS then
    local renewed, message, code = logins:expire(key, IDLE_MS .. "ms")
    assert(renewed or code == "not_found", message)
  end
  return user
end

function login.finish()
  local key = key_of(ngx.var.cookie_session)
  local answer = "goodbye"
  if logins:get(key) then
    local offset, message, _, outcome = logins:delete(key, { sync = true })
    if not offset then
      ngx.log(ngx.ERR, "logout: ", message)
      if outcome ~= "committed" then return ngx.exit(503) end
      -- The session has ended, but a power failure could bring it back.
      ngx.status, answer = 500, "stored but unconfirmed; do not repeat"
    end
  end
  ngx.header["Set-Cookie"] = COOKIE:format("", "; Max-Age=0")
  ngx.say(answer)
end

return login
