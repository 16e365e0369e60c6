-- store:view and table:ready() in each phase of a request of a real nginx.
local server = require "nginx.server"
local support = require "support"

local INIT = [[
  init_by_lua_block {
    local store = assert(require("resty.sediment").open "%(folder)/store")
    local app = { store = store, early = {} }
    package.loaded.app = app
    for phase in ("set access content header_filter body_filter log"):gmatch "%S+" do
      app.early[phase] = assert(store:view "total")
    end
    assert(not pcall(app.early.set.get, app.early.set, "all"))

    local function describe(tbl)
      local ok, result = pcall(tbl.get, tbl, "all")
      return ("%s/%s"):format(tbl:ready(), ok and result.sum or result.code)
    end
    app.describe = describe

    -- Each phase uses a handle from before the fork, and a new one.
    function app.try()
      local early = describe(app.early[ngx.get_phase()])
      assert(early == describe(assert(store:view "total")))
      return early
    end
  }
]]

local SERVER = [[
  location = /build { content_by_lua_block {
    local app = require "app"
    assert(not app.store:topic "total")
    assert(app.store:kv("scores"):put("ana", "7") and app.store:kv "total")
    app.followed = assert(app.store:table("total", { follow = true, format = "json" }))
    local function add(n, view) view:emit("all", n) end
    local views = { total = { from = "scores", sum = add } }
    app.job = assert(app.store:job { group = "g", views = views })
    while not app.followed:ready() do ngx.sleep(0.001) end
    ngx.print(app.describe(app.followed))
  } }
  location = /score { content_by_lua_block {
    local app = require "app"
    assert(app.store:kv("scores"):put("bo", ngx.var.args))
    app.job:wait()
    ngx.print(app.describe(app.followed))
  } }
  location = /phases {
    set_by_lua_block $set { return require("app").try() }
    access_by_lua_block { ngx.ctx.access = require("app").try() }
    content_by_lua_block { ngx.print(ngx.var.set, " ", ngx.ctx.access, " ", require("app").try()) }
    header_filter_by_lua_block { ngx.ctx.header = require("app").try() }
    body_filter_by_lua_block {
      if ngx.arg[2] then ngx.arg[1] = (" %s %s"):format(ngx.ctx.header, require("app").try()) end
    }
    log_by_lua_block { require("app").try() }
  }
]]

describe("a view in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx

  after_each(function() support.cleanup(function() return nginx and nginx:stop() end) end)

  local function check_phases(expected)
    assert.equal((expected .. " "):rep(4) .. expected, nginx:get "/phases", nginx:errors())
  end

  it("is read or raises in every phase, and so does a table that follows it", function()
    nginx = server.start { workers = 1, http = INIT, server = SERVER }
    check_phases "false/script"
    assert.equal("true/7", nginx:get "/build", nginx:errors())
    check_phases "true/7"
    assert.equal("", nginx:errors())
    assert.equal("false/script", nginx:get "/score?many", nginx:errors())
    check_phases "false/script"
    assert.equal("true/9", nginx:get "/score?2", nginx:errors())
    check_phases "true/9"
    assert.not_matches("failed to run", nginx:errors())
  end)
end)
