-- With lua_code_cache off, each request has its own Lua VM, which background work must not keep.
local disk = require "disk"
local server = require "nginx.server"
local support = require "support"

if server.missing then
  describe("resty.sediment", function()
    it("works without the code cache", function() pending(server.missing) end)
  end)
  return
end

-- Each request without the cache leaves an object whose finalizer records the end of its VM.
local SERVER = [[
location /off {
  lua_code_cache off;
  lua_check_client_abort on;
  content_by_lua_block {
    local witness = newproxy(true)
    getmetatable(witness).__gc = function()
      local file = io.open("%(folder)/closed", "a")
      file:write "."
      file:close()
    end
    package.loaded.witness = witness
    local store = assert(require("resty.sediment").open "%(path)")
    local topic, action = assert(store:topic "t"), ngx.var.args
    if action == "wait" then
      topic:wait(100, 20)
    elseif action == "abort" then
      topic:wait(100)
    elseif action == "consumer" then
      assert(store:consumer { topics = { "t" }, group = "g" }:poll { timeout_ms = 20 })
    else
      local shared = action:find "shared" ~= nil
      local state = assert(store:table("t", { follow = true, shared = shared }))
      assert(topic:append(action, "1"))
      while not state:get(action) do ngx.sleep(0.005) end
      local function later()
        while ngx.timer.running_count() > 1 do ngx.sleep(0.01) end
        assert(topic:append(action, "2"))
        assert(topic:append("seen by " .. action, state:get(action)))
      end
      if action:find "timer" then assert(ngx.timer.at(0, later)) end
    end
    ngx.say "done"
  }
}
location /on { content_by_lua_block {
  local store = assert(require("resty.sediment").open "%(path)")
  local function on_change(key) package.loaded.last_key = key end
  assert(store:table("t", { follow = true, on_change = on_change }))
  ngx.say "done"
} }
location /last { content_by_lua_block { collectgarbage() ngx.print(package.loaded.last_key) } }
location /timers { content_by_lua_block {
  ngx.print(ngx.timer.running_count() + ngx.timer.pending_count())
} }
]]

describe("resty.sediment with lua_code_cache off", function()
  local nginx, topic

  before_each(function()
    local path, _
    path, _, topic = support.begin {}
    nginx = server.start { workers = 1, server = (SERVER:gsub("%%%(path%)", path)) }
    disk.write(nginx.folder .. "/closed", "")
  end)
  after_each(function()
    nginx:stop()
    local errors = nginx:errors():gsub("[^\n]*lua_code_cache is off[^\n]*\n?", "")
    support.cleanup()
    assert.equal("", errors)
  end)

  local function eventually(expected, observe)
    local deadline = os.time() + 60
    while observe() ~= expected and os.time() < deadline do topic:wait(topic:latest(), 20) end
    assert.equal(expected, observe())
  end

  local function closed() return #disk.read(nginx.folder .. "/closed") end

  local function resources()
    local process = "/proc/" .. nginx.pids[1]
    return #disk.list(process .. "/fd") .. " descriptors, " .. #disk.list(process .. "/task")
      .. " threads"
  end

  it("leaves no VM, timer, descriptor or thread behind", function()
    assert.equal("done\n", nginx:get "/off?consumer")
    eventually(1, closed)
    -- curl then returns only when nginx has closed the connection, which must not be counted.
    assert.equal("0", nginx:get("/timers", "--http1.0 --ignore-content-length"))
    local before = resources()
    for _, action in ipairs { "memory", "shared", "wait", "consumer" } do
      assert.equal("done\n", nginx:get("/off?" .. action))
    end
    nginx:get("/off?abort", "--max-time 0.3")
    eventually(6, closed)
    assert.equal("0", nginx:get "/timers")
    eventually(before, resources)
  end)

  for _, action in ipairs { "memory_timer", "shared_timer" } do
    it("serves current values to a timer that outlives the request: " .. action, function()
      assert.equal("done\n", nginx:get("/off?" .. action))
      assert(topic:wait(2, 60000))
      assert.matches("seen by " .. action .. "=2$", support.words(topic:records()))
      eventually(1, closed)
    end)
  end

  it("does not stop a table of the worker's own VM, even without its handle", function()
    assert.equal("done\n", nginx:get "/on")
    assert.equal("done\n", nginx:get "/off?memory")
    eventually(1, closed)
    nginx:get "/last"
    assert(topic:append("afterward", "1"))
    eventually("afterward", function() return nginx:get "/last" end)
  end)
end)
