local server = require "nginx.server"
local support = require "support"

-- Each handle is from before the fork, and has its first use in another call.
local INIT = [[init_by_lua_block {
  store = assert(require("resty.sediment").open(%q))
  handles = { new = store:topic("new", { format = "json" }), plain = store:topic("plain", {}) }
  for name in ("append sync async batch tx records record latest bytes"):gmatch "%%S+" do
    handles[name] = store:topic "t"
  end
  rows, kept_append = store:kv "t", handles.latest.append
}]]

local SERVER = [[
  location /first { content_by_lua_block {
    local h = handles
    assert(store:transaction(function(tx) tx:append(h.tx, "k", "0", { format = "string" }) end))
    assert(h.append:append("k", { 1 }) and h.sync:append("k", { 2 }, { sync = true }))
    assert(h.async:append_async("k", { 3 }):wait())
    assert(h.batch:append_batch { { key = "k", value = { 4 } } })
    assert(h.latest:latest() == 5 and kept_append(h.latest, "k", { 5 }))
    assert(h.new:append("k", { 6 }) and h.plain:append("k", "text"))
    for _, _, value in h.records:records { from = 1 } do ngx.print(value[1]) end
    ngx.print(" ", h.record:record(1).value[1], " ", rows:get "k"[1], " ",
      store:topic "new":record(0).value[1], " ", h.plain:record(0).value, " ",
      store:topic "t":record(1, 0, { format = "string" }).value)
    ngx.print(" ", (select(3, h.bytes:records { from = 2, format = "string" }())))
  } }
  location /follow { content_by_lua_block {
    ngx.timer.at(0.01, function() assert(handles.append:append("k", { 7 })) end)
    for _, _, value in handles.records:records { from = 6, follow = true, limit = 1 } do
      ngx.print(value[1])
    end
    ngx.print((select(3, handles.plain:records { follow = true, format = "hex" }())))
  } }]]

describe("a declared format in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx
  after_each(function()
    nginx:stop()
    support.cleanup()
  end)

  it("applies from the first use of a handle of init_by_lua*", function()
    local path = support.begin { format = "json", cleanup_policy = "compact" }
    nginx = server.start { workers = 1, http = INIT:format(path), server = SERVER }
    assert.equal("12345 1 5 6 text [1] [2]", nginx:get "/first")
    assert.equal("774657874", nginx:get "/follow")
    assert.equal("", nginx:errors())
  end)

  it("applies to a kv of init_by_lua* that came first, or that another module opens", function()
    local init = [[init_by_lua_block {
      local function open() return assert(require("resty.sediment").open(%q)) end
      local first, second = open(), open()
      own = first:kv "own"
      first:topic("own", { format = "json" })
      first:topic("other", { format = "json", cleanup_policy = "compact" })
      other = second:kv "other"
    }]]
    nginx = server.start { workers = 1, http = init:format(support.begin {}), server = [[
      location /get { content_by_lua_block {
        assert(other:put("k", { 1 }) and own:put("k", { 2 }))
        ngx.print(other:get "k"[1], own:get "k"[1])
      } }]] }
    assert.equal("12", nginx:get "/get")
  end)
end)
