-- resty.sediment in nginx's stream module. STREAM_LUA_MODULE may name a separately built module.
local disk = require "disk"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

-- Returns the directives that load the stream Lua module, or nil if it is not installed.
local function stream_modules()
  local binary, loaded = scripts.shell "sh tools/find-nginx.sh":match "^([^\n]+)\n(.*)"
  if scripts.shell(binary .. " -V 2>&1"):find "add%-module=%S*stream[-_]lua" then return "" end
  local directory = loaded:match "load_module (.-)/ndk_http_module"
  local module = directory
    and (os.getenv "STREAM_LUA_MODULE" or directory .. "/ngx_stream_lua_module.so")
  if not (module and disk.exists(module)) then return nil end
  return ("load_module %s/ngx_stream_module.so; load_module %s;"):format(directory, module)
end

local modules = not server.missing and stream_modules()
if not modules then
  describe("resty.sediment", function()
    it("works in the stream module", function()
      pending(server.missing or "needs nginx's stream Lua module")
    end)
  end)
  return
end

-- The HTTP server's /send?NAME connects to the stream server NAME and returns all that it writes.
local HTTP = [[
location /send { content_by_lua_block {
  local socket = ngx.socket.tcp()
  assert(socket:connect("unix:%(folder)/" .. ngx.var.args))
  for line in function() return (socket:receive()) end do ngx.say(line) ngx.flush(true) end
} }]]

local STREAM = [[
%(stream_modules)
stream {
  %(lua)
  init_by_lua_block {
    store = assert(require("resty.sediment").open "%(path)")
    topic = assert(store:topic "t")
  }
  upstream chosen {
    server unix:%(folder)/unused;
    balancer_by_lua_block {
      assert(topic:append("balancer", tostring(pcall(topic.wait, topic, 100, 10))))
      assert(require("ngx.balancer").set_current_peer "unix:%(folder)/backend")
    }
  }
  server { listen unix:%(folder)/backend; return "proxied\n"; }
  server {
    listen unix:%(folder)/phases;
    preread_by_lua_block {
      assert(topic:append("preread", tostring(topic:wait(100, 1)), { sync = true }))
    }
    proxy_pass chosen;
    log_by_lua_block { assert(topic:append("log", tostring(pcall(topic.wait, topic, 100, 10)))) }
  }
  server {
    listen unix:%(folder)/tail;
    content_by_lua_block {
      ngx.say "tailing"
      ngx.flush(true)
      for _, key, value in topic:records { follow = true } do return ngx.say(key, "=", value) end
    }
  }
  server {
    listen unix:%(folder)/durable;
    content_by_lua_block {
      local offset = assert(topic:append("k", "v", { sync = true }))
      ngx.say(offset, " ", topic:stats().partitions[0].durable_offset)
    }
  }
  server {
    listen unix:%(folder)/table;
    content_by_lua_block {
      local state = assert(store:table("t", { follow = true }))
      assert(topic:append("flag", "on"))
      while not state:get "flag" do ngx.sleep(0.01) end
      ngx.say(state:get "flag", " ", require("resty.sediment.vm").is_temporary())
    }
  }
}]]

describe("resty.sediment in the stream module", function()
  local nginx, topic

  before_each(function()
    local path, _
    path, _, topic = support.begin {}
    local main = STREAM:gsub("%%%(stream_modules%)", modules):gsub("%%%(path%)", path)
    nginx = server.start { workers = 1, main = main, server = HTTP }
  end)
  after_each(function()
    nginx:stop()
    local errors = nginx:errors()
    support.cleanup()
    assert.equal("", errors)
  end)

  it("appends in every phase, and waits only where it can yield", function()
    assert.equal("proxied\n", nginx:get "/send?phases")
    assert(topic:wait(2, 60000))
    assert.equal("preread=nil balancer=false log=false", support.words(topic:records()))
  end)

  it("tails a topic while the same worker makes a durable append", function()
    local tail = nginx:begin "/send?tail"
    assert.equal("tailing", tail:read "*l")
    assert.equal("0 1\n", nginx:get "/send?durable")
    assert.equal("k=v\n", tail:read "*a")
    tail:close()
  end)

  it("keeps a table current", function() assert.equal("on false\n", nginx:get "/send?table") end)
end)
