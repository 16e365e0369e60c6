-- Phases of ngx_lua releases that are newer than the one the other nginx specs may run on.
local scripts = require "scripts"

describe("resty.sediment", function()
  for name, directive in pairs {
    precontent = "precontent_by_lua*",
    proxy_ssl_cert = "proxy_ssl_certificate_by_lua*",
    proxy_ssl_verify = "proxy_ssl_verify_by_lua*",
    server_rewrite = "server_rewrite_by_lua*",
  } do
    it("yields, and never blocks, in " .. directive, function()
      local env = {
        rawget = rawget,
        require = function() return { isyieldable = function() return true end } end,
        ngx = { config = {}, get_phase = function() return name end },
      }
      local phase = assert(loadfile(scripts.root .. "/lua/resty/sediment/phase.lua", "t", env))()
      assert.is_true(phase.can_yield())
      assert.equal("yield", phase.mode("wait", "wait"))
      assert.matches(directive, select(2, phase.mode("compact", "work")), 1, true)
    end)
  end
end)
