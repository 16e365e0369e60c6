local server = require "nginx.server"
local support = require "support"

describe("in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx

  before_each(function()
    nginx = server.start {
      workers = 1,
      init_worker = ([[topic = require("resty.sediment").open(%q):topic("t", {})
        topic:append_batch { { value = "a" }, { value = "b" } }]]):format(support.path()),
      server = [[location / { content_by_lua_block {
        local function read()
          local options = { from = ngx.var.arg_from, to = "2", follow = true }
          for _, _, value in topic:records(options) do ngx.print(value) end
          topic:wait("2", 5)
        end
        if not ngx.var.arg_catch then return read() end
        local _, failure = pcall(read)
        ngx.print(failure.code, " ", failure.message)
      } }]],
    }
  end)
  after_each(function()
    nginx:stop()
    support.cleanup()
  end)

  it("offsets come straight from the URL", function()
    assert.equal("b", nginx:get "/?from=1")
    assert.not_matches("%[error%]", nginx:log())
  end)

  it("an iterator error is logged unless the program catches it", function()
    assert.matches("^%S*out_of_range .*987", nginx:get "/?from=987&catch=1")
    assert.not_matches("%[error%]", nginx:log())
    nginx:get "/?from=654"
    assert.matches("%[error%][^\n]*sediment: [^\n]*654[^\n]*out_of_range%)", nginx:log())
  end)
end)
