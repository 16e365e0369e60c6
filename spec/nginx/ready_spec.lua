-- table:ready() in a real nginx.
local server = require "nginx.server"
local support = require "support"

local INIT = [[
  init_by_lua_block {
    local store = assert(require("resty.sediment").open "%(folder)/store")
    package.loaded.app = { store = store, early = assert(store:kv "total") }
  }
]]

-- Each answer comes from a new handle, which remembers nothing.
local SERVER = [[
  location = /build { content_by_lua_block {
    local app = require "app"
    assert(app.store:kv("scores"):put("ana", "7"))
    app.followed = assert(app.store:table("total", { follow = true }))
    local function add(n, view) view:emit("all", n) end
    local views = { total = { from = "scores", sum = add } }
    app.job = assert(app.store:job { group = "g", views = views })
    while not app.followed:ready() do ngx.sleep(0.001) end
    ngx.print((app.followed:get "all"))
  } }
  location = /phases {
    set_by_lua_block $set { return tostring(require("app").store:kv("total"):ready()) }
    content_by_lua_block { ngx.print(ngx.var.set, " ", require("app").early:ready()) }
    header_filter_by_lua_block { ngx.ctx.header = require("app").store:kv("total"):ready() }
    body_filter_by_lua_block {
      if not ngx.arg[2] then return end
      local body = require("app").store:kv("total"):ready()
      ngx.arg[1] = (" %s %s"):format(ngx.ctx.header, body)
    }
    log_by_lua_block { require("app").store:kv("total"):ready() }
  }
]]

describe("table:ready in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx

  after_each(function() support.cleanup(function() return nginx and nginx:stop() end) end)

  it("works in phases that cannot yield, and a following table then has the rows", function()
    nginx = server.start { http = INIT, server = SERVER }
    assert.equal("false false false false", (nginx:get "/phases"))
    assert.equal('{"count":1,"sum":7}', nginx:get "/build", nginx:errors())
    assert.equal("true true true true", (nginx:get "/phases"))
    assert.equal("", nginx:errors())
  end)
end)
