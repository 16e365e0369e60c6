local server = require "nginx.server"
local support = require "support"

describe("an ordered table in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx
  after_each(function()
    nginx:stop()
    support.cleanup()
  end)

  it("is converted at startup, and is read in phases that cannot yield", function()
    local path, store, topic = support.begin { retention_ms = -1 }
    for i = 10001, 40000 do topic:append(i, "v") end
    assert(store:table("t", { shared = true }))
    nginx = server.start {
      workers = 1,
      init_worker = ([[
        local store = assert(require("resty.sediment").open(%q))
        local state = assert(store:table("t", { shared = true, ordered = true, follow = true }))
        local pages = {}
        package.loaded.page = function(key)
          assert(not key or state:put(key, "v"))
          local keys = {}
          for each in state:range { reverse = true, limit = 2 } do keys[#keys + 1] = each end
          pages[#pages + 1] = table.concat(keys, ",") .. "," .. state:floor "3"
          return table.concat(pages, " ")
        end
        package.loaded.page()]]):format(path),
      server = [[
        location /first {
          content_by_lua_block { ngx.print "ok" }
          header_filter_by_lua_block { require "page" "a" }
          log_by_lua_block { require "page" "b" }
        }
        location /second { content_by_lua_block { ngx.print(require "page" ()) } }]],
    }
    assert.equal("ok", nginx:get "/first")
    assert.equal("40000,39999,29999 a,40000,29999 b,a,29999 b,a,29999", nginx:get "/second")
    assert.equal("", nginx:errors())
  end)

  it("continues an iteration in a recreated topic", function()
    local path, store, topic = support.begin { retention_ms = -1 }
    for _, key in ipairs { "a", "b", "d" } do topic:append(key, "old") end
    nginx = server.start {
      workers = 1,
      init_worker = ([[
        local store = assert(require("resty.sediment").open(%q))
        local state = assert(store:table("t", { shared = true, ordered = true, follow = true }))
        package.loaded.state, package.loaded.iterator = state, state:range()
        assert(package.loaded.iterator() == "a")]]):format(path),
      server = [[location / { content_by_lua_block {
        if not ngx.var.arg_wait then return ngx.print "started" end
        for _ = 1, 3000 do
          if require("state"):get "e" then break end
          ngx.sleep(0.01)
        end
        for key, value in require "iterator" do ngx.print(key, "=", value, " ") end
      } }]],
    }
    assert.equal("started", nginx:get "/")
    assert(store:delete_topic "t")
    topic = assert(store:topic("t", { retention_ms = -1 }))
    for _, key in ipairs { "a", "c", "e" } do topic:append(key, "new") end
    assert.equal("c=new e=new ", nginx:get "/?wait=1")
  end)
end)
