-- Runs unchanged OpenResty libraries on resty.sediment.dict. RESTY_LIBRARIES names the directory
-- that holds their resty/; spec/README.md lists the versions.
local server = require "nginx.server"
local support = require "support"

local LIBRARIES = assert(os.getenv "RESTY_LIBRARIES", "RESTY_LIBRARIES is not set")
assert(not server.missing, server.missing)

local HTTP = [[
  lua_shared_dict events 1m;
  init_by_lua_block {
    package.path = %q .. "/?.lua;" .. package.path
    local store = assert(require("resty.sediment").open(%q))
    for _, name in ipairs { "locks", "cache", "limits", "sessions", "notes" } do
      ngx.shared[name] = assert(require("resty.sediment.dict").new(store, name))
    end
    cache = assert(require("resty.mlcache").new("c", "cache",
      { shm_locks = "locks", ipc_shm = "events", resurrect_ttl = 100 }))
    require("resty.session").init {
      storage = "shm", secret = "test", store_metadata = true, shm = { zone = "sessions" },
    }
  }
]]

describe("on a dict, with four workers and a restart,", function()
  local nginx, path, code

  local function restart()
    if nginx then
      nginx:stop()
      assert.equal("", nginx:errors())
    end
    nginx = server.start {
      http = HTTP:format(LIBRARIES, path),
      server = "location / { content_by_lua_block { local uri = ngx.var.uri " .. code .. " } }",
    }
  end

  local function start(handler)
    path, code = support.path(), handler
    restart()
  end

  -- Returns how often each line occurs in the responses.
  local function tally(url, count)
    local lines = {}
    local text = nginx:get(("%s?[1-%d]"):format(url, count), "-Z --parallel-immediate")
    for line in text:gmatch "[^\n]+" do lines[line] = (lines[line] or 0) + 1 end
    return lines
  end

  after_each(function()
    local errors = nginx and nginx:errors()
    if nginx then nginx:stop() end
    nginx = nil
    support.cleanup()
    assert.equal("", errors)
  end)

  it("lua-resty-lock excludes, and a collected lock is released", function()
    start [[
      local Lock, notes = require "resty.lock", ngx.shared.notes
      if uri == "/total" then return ngx.print(notes:get "n") end
      if uri == "/abandon" then
        ngx.thread.wait(ngx.thread.spawn(function() assert(Lock:new("locks"):lock "left") end))
        collectgarbage()
        collectgarbage()
        return ngx.print(Lock:new("locks", { timeout = 0 }):lock "left")
      end
      local lock = assert(Lock:new("locks", { timeout = 30, max_step = 0.01 }))
      assert(lock:lock "n")
      local n = notes:get "n" or 0
      ngx.sleep(0.001)
      assert(lock:expire(60) and notes:set("n", n + 1) and lock:unlock())
      ngx.say "done"
    ]]
    assert.same({ done = 100 }, tally("/", 100))
    restart()
    assert.same({ done = 100 }, tally("/", 100))
    assert.equal("200", nginx:get "/total")
    assert.equal("0", nginx:get "/abandon")
  end)

  it("lua-resty-mlcache loads a value once, resurrects a stale one, and purges", function()
    start [[
      local function load()
        ngx.sleep(0.01)
        return { version = ngx.shared.notes:incr("loads", 1, 0) }
      end
      assert(cache:update())
      if uri == "/purge" then return assert(cache:purge(true)) end
      if uri == "/stale" then
        assert(cache:get("short", { ttl = 0.01 }, function() return "old" end))
        ngx.sleep(0.1)
        return ngx.print((cache:get("short", nil, function() return nil, "down" end)))
      end
      ngx.say(assert(cache:get("key", { ttl = 1000 }, load)).version)
    ]]
    assert.same({ ["1"] = 100 }, tally("/", 100))
    restart()
    assert.same({ ["1"] = 100 }, tally("/", 100))
    nginx:get "/purge"
    assert.same({ ["2"] = 100 }, tally("/", 100))
    assert.equal("old", nginx:get "/stale")
  end)

  it("resty.limit.count admits exactly its limit", function()
    start [[
      local limiter = assert(require("resty.limit.count").new("limits", 150, 1000))
      local delay, problem = limiter:incoming("k", true)
      ngx.say(delay and "served" or problem)
    ]]
    assert.same({ served = 100 }, tally("/", 100))
    restart()
    assert.same({ served = 50, rejected = 150 }, tally("/", 200))
  end)

  it("lua-resty-session keeps a login until it is destroyed", function()
    start [[
      local session, _, exists = require("resty.session").open()
      if uri == "/login" then
        session:set_subject "ann"
        session:set("cart", "tea")
        return assert(session:save())
      elseif uri == "/logout" then
        return assert(session:destroy())
      elseif uri == "/sessions" then
        local encode = require("ngx.base64").encode_base64url
        local found =
          session.storage:read_metadata("session", encode "default", encode "ann", ngx.time())
        return ngx.print(require "table.nkeys"(found or {}))
      end
      ngx.print(exists and session:get_subject() .. " " .. session:get "cart" or "nobody", "\n")
    ]]
    local cookie = "-b " .. nginx:get("/login", "-i"):match "Set%-Cookie: (session=[%w_-]+)"
    restart()
    assert.equal(("ann tea\n"):rep(40), nginx:get("/?[1-40]", "-Z --parallel-immediate " .. cookie))
    assert.equal("1", nginx:get "/sessions")
    nginx:get("/logout", cookie)
    restart()
    assert.equal("nobody\n", nginx:get("/", cookie))
    assert.equal("0", nginx:get "/sessions")
  end)
end)
