local server = require "nginx.server"
local support = require "support"

describe("store:topic in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx

  after_each(function()
    nginx:stop()
    support.cleanup()
  end)

  for name, early in pairs {
    ["in a request"] = "",
    ["before the fork"] = 'topic = store:topic("t", { retention_ms = "1d" })',
  } do
    it("logs once that it shortens the retention " .. name, function()
      local path = support.begin { cleanup_policy = "delete", retention_ms = "2d" }
      nginx = server.start {
        workers = 1,
        http = ([[init_by_lua_block { store = require("resty.sediment").open(%q) %s }]])
          :format(path, early),
        server = [[location / { content_by_lua_block {
          assert(not topic or topic:flush())
          ngx.print(assert(store:topic("t", { retention_ms = "1d" })):config()["retention.ms"])
        } }]],
      }
      for _ = 1, 2 do assert.equal("86400000", nginx:get "/") end
      assert.equal(1, select(2, nginx:log():gsub("%] [^\n]*lowered retention.ms", "")))
    end)
  end
end)
