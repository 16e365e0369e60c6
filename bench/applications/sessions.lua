-- Sessions with a ttl, each of which is read, edited and written: a kv against LMDB with lua-cjson.
local cjson = require "cjson"
local sediment = require "sediment"

local KEYS, CALLS = 10000, 4000

-- Each side gets its own loop, so that LuaJIT compiles it as it would in a program.
local LOOP = [[
  local get, put, keys, first, calls = ...
  local began = os.clock()
  for i = first + 1, first + calls do
    local key = keys[i * 7919 % #keys + 1]
    local session = get(key)
    session.hits, session.last_seen = session.hits + 1, 1798000000 + i
    put(key, session)
  end
  return os.clock() - began
]]

---@param i integer
---@return table
local function new_session(i)
  return {
    user_id = 100000 + i, name = "User Number " .. i, email = "user" .. i .. "@example.com",
    roles = { "reader", "editor" }, csrf = ("%08x"):format(i * 40503):rep(4),
    created = 1798000000 + i, last_seen = 1798000000, hits = 0, path = "/shop/items/17",
    cart = { { sku = "A-100", qty = 2, price = 19.99 }, { sku = "B-205", qty = 1, price = 5.5 } },
  }
end

---@type bench.application
return function(directory)
  local store = assert(sediment.open(directory .. "/store"))
  local kv = assert(store:kv("sessions", { format = "json" }))
  local function our_get(key) return kv:get(key) end
  local function our_put(key, session) assert(kv:put(key, session, { ttl = "30m" })) end

  local open_lmdb = require(rawget(_G, "jit") and "tables.lmdb" or "lmdb_module")
  local lmdb = open_lmdb(directory, function() end, true)
  local function their_get(key)
    local session = cjson.decode(lmdb:get(key))
    return session.expires > os.time() and session or nil
  end
  local function their_put(key, session)
    session.expires = os.time() + 1800
    assert(lmdb:put(key, cjson.encode(session)))
  end

  local keys, done, our_loop, their_loop = {}, 0, assert(load(LOOP)), assert(load(LOOP))
  for i = 1, KEYS do
    keys[i] = ("session:%016x"):format(i * 2654435761)
    our_put(keys[i], new_session(i))
    their_put(keys[i], new_session(i))
  end
  local function round()
    done = done + CALLS
    return our_loop(our_get, our_put, keys, done, CALLS),
      their_loop(their_get, their_put, keys, done, CALLS)
  end
  return round, function()
    for _, key in ipairs(keys) do
      local ours, theirs = our_get(key), assert(their_get(key))
      assert(ours.hits == theirs.hits and ours.last_seen == theirs.last_seen, key)
    end
    assert(store:close())
  end
end
