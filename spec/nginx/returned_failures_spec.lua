-- The library raises its failures internally, but nginx's log has only those that reach nginx.
local server = require "nginx.server"
local support = require "support"

local INIT = [[store = assert(require("resty.sediment").open(%q))]]

local SERVER = [[
  location /closed { content_by_lua_block {
    local watcher = assert(assert(store:kv "t"):watch())
    local thread = ngx.thread.spawn(function() return (select(3, watcher:poll())) end)
    watcher:close()
    ngx.print((select(2, ngx.thread.wait(thread))))
  } }
]]

describe("a failure that a table returns in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx

  after_each(function()
    nginx:stop()
    support.cleanup()
  end)

  it("is not logged as an error", function()
    nginx = server.start { workers = 1, init_worker = INIT:format(support.path()), server = SERVER }
    assert.equal("closed", (nginx:get "/closed"))
    assert.no_matches("(closed)", nginx:log(), 1, true)
  end)
end)
