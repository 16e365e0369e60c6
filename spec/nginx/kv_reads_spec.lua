-- Reads of a built kv in the phases that can neither yield nor wait.
local server = require "nginx.server"
local support = require "support"
local suspended = require "suspended"

local INIT = [[
  store = assert(require("resty.sediment").open(%q))
  kv, topic = assert(store:kv "t"), assert(store:topic "t")
  local READS = {
    get = function() return kv:get "z" end,
    entry = function() return (kv:entry "z") end,
    record = function() return kv:record("z").value end,
    ttl = function() return kv:ttl "z" and kv:get "z" end,
    count = function() return kv:count() and kv:get "z" end,
    stats = function() return kv:stats() and kv:get "z" end,
    watch = function() return kv:watch():close() and kv:get "z" end,
    pairs = function() return select(2, kv:pairs { prefix = "z" }()) end,
    range = function() return select(2, kv:range { from = "z" }()) end,
    floor = function() return (select(2, kv:floor "zz")) end,
    ceiling = function() return (select(2, kv:ceiling "y")) end,
    new_handle = function() return assert(store:kv "t"):get "z" end,
    transaction = function()
      local value
      assert(store:transaction(function(tx) value = tx:get(kv, "z") end))
      return value
    end,
  }
  -- Appending to the topic leaves the table behind.
  function read()
    if ngx.get_phase() ~= ngx.var.arg_phase or ngx.ctx.has_read then return end
    ngx.ctx.has_read = true
    local records = tonumber(ngx.var.arg_records)
    for i = 1, records do assert(topic:append("k" .. i %% 1000, "v")) end
    if records > 0 then assert(topic:append("z", ngx.var.args)) end
    result = tostring(select(2, pcall(READS[ngx.var.arg_read])))
  end
]]

local SERVER = [[
  location /read {
    set_by_lua_block $ignored { read() }
    proxy_pass http://none;
    header_filter_by_lua_block { read() }
    body_filter_by_lua_block { read() }
    log_by_lua_block { read() }
  }
  location /result { content_by_lua_block { ngx.print(result) } }
]]

local HTTP = "upstream none { server 0.0.0.1; balancer_by_lua_block { read() ngx.exit(500) } }"

describe("a read of a built kv that cannot yield", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx, path, store, holder

  local function read(phase, method, records)
    local arguments = ("phase=%s&read=%s&records=%d"):format(phase, method, records)
    nginx:status("/read?" .. arguments)
    return nginx:get "/result", arguments
  end

  before_each(function()
    path = support.path()
    store = support.open(path)
    nginx = server.start {
      workers = 1, init_worker = INIT:format(path), http = HTTP, server = SERVER,
    }
  end)

  after_each(function()
    if holder then holder.kill() end
    nginx:stop()
    support.cleanup()
  end)

  it("catches up in every phase", function()
    for _, phase in ipairs { "set", "balancer", "header_filter", "body_filter", "log" } do
      assert.equal(read(phase, "get", 60000))
    end
  end)

  it("catches up in every method", function()
    for method in INIT:gmatch "([%w_]+) = function" do assert.equal(read("set", method, 60000)) end
  end)

  for _, records in ipairs { 1, 110000 } do
    it("reads " .. records .. " records from the log beside a suspended writer", function()
      holder = suspended.in_table(path)
      local topic = assert(store:topic "t")
      for i = 1, records do assert(topic:append("k" .. i % 1000, "v")) end
      for _, method in ipairs { "get", "range", "pairs", "transaction", "new_handle" } do
        assert(topic:append("z", method))
        assert.equal(method, (read("set", method, 0)))
      end
    end)
  end
end)
