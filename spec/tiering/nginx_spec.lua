local fixture = require "tiering.fixture"
local server = require "nginx.server"
local support = require "support"

-- Each returns 30 after reading remote segments.
local READS = {
  records = "local n = 0 for _ in topic:records() do n = n + 1 end return n",
  all = [[local n = 0
    for _ in topic:records { partition = "all", from = { time = 1700000002000 } } do n = n + 1 end
    return n + 1]],
  follow = [[local n = 0
    for _ in topic:records { follow = true, to = 30 } do n = n + 1 end return n]],
  time = "return 2 * assert(topic:offset_for_time(1700000016000))",
  poll = [[local consumer, n = store:consumer { topics = { "t" } }, 0
    repeat local list = assert(consumer:poll()) n = n + #list until #list == 0 return n]],
  seek = [[local consumer, n = store:consumer { topics = { "t" } }, 0
    assert(consumer:seek("t", 0, { time = 1700000016000 }))
    for _ in consumer:records() do n = n + 2 end return n]],
  table = [[return assert(store:table "t"):get "k10":match "%d+" + 1]],
  shared = [[return assert(store:table("t", { shared = true })):get "k10":match "%d+" + 1]],
}

describe("a remote read in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx

  -- A store's cached blocks are its own, so each read of a new store starts cold.
  local function open()
    support.now = 1700000000000
    return ([[local store = require("resty.sediment").open(%q, { background = false })
      local topic = store:topic "t" ]]):format(fixture.new():fill(3, 70000):maintain().path)
  end

  lazy_setup(function()
    local init = {}
    for name, text in pairs(READS) do
      init[#init + 1] = ("reads.%s = function() %s %s end"):format(name, open(), text)
    end
    nginx = server.start {
      workers = 1,
      main = [[env AWS_ENDPOINT_URL; env no_proxy;
        env AWS_ACCESS_KEY_ID; env AWS_SECRET_ACCESS_KEY;]],
      init_worker = "reads = {} " .. table.concat(init, "\n")
        .. ("\nearly = (function() %s %s end)()"):format(open(),
          'assert(topic:explain { key = "k1" }) ' .. READS.table)
        .. ("\nfunction unyielding() %s %s end"):format(open(), READS.records),
      server = [[
        location /read { content_by_lua_block {
          local thread = ngx.thread.spawn(reads[ngx.var.args])
          local yielded = coroutine.status(thread) == "running"
          ngx.print(yielded, " ", tostring(select(2, ngx.thread.wait(thread))))
        } }
        location /early { content_by_lua_block { ngx.print(early) } }
        location /unyielding {
          content_by_lua_block { ngx.print "x" }
          body_filter_by_lua_block {
            local _, failure = pcall(unyielding)
            ngx.arg[1], ngx.arg[2] = failure.code .. " " .. failure.message, true
          }
        }]],
    }
  end)

  lazy_teardown(function()
    nginx:stop()
    fixture.cleanup()
  end)

  for name in pairs(READS) do
    it("yields in " .. name, function() assert.equal("true 30", nginx:get("/read?" .. name)) end)
  end

  it("blocks while the worker starts", function() assert.equal("30", nginx:get "/early") end)

  it("fails where it cannot yield", function()
    assert.matches("^would_block .*remote tier.*timer", nginx:get "/unyielding")
    assert.equal("", nginx:errors())
  end)
end)
