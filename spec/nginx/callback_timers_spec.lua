-- nginx frees what a function allocates only when its timer ends, so the functions that run for
-- each record need ever new timers.
local manual = require "manual"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local HTTP = [[init_by_lua_block {
  require("sediment.scheduler").RENEW_MS = 5
  function open() return assert(require("resty.sediment").open(ngx.config.prefix() .. "store")) end
  function eventually(f)
    for _ = 1, 5000 do
      if f() then return true end
      ngx.sleep(0.01)
    end
    error("timed out", 2)
  end
  -- nginx keeps the ngx.ctx of a timer until that ends.
  calls, timers, contexts = 0, 0, setmetatable({}, { __mode = "k" })
  function call()
    calls = calls + 1
    if not contexts[ngx.ctx] then contexts[ngx.ctx], timers = true, timers + 1 end
    ngx.sleep(0.001)
  end
  function all_end()
    return eventually(function() return collectgarbage() and next(contexts) == nil end)
  end
}]]

local RUN = [[
  location = /run { content_by_lua_block {
    ngx.req.read_body()
    store = open()
    ngx.print(tostring(select(2, pcall(assert(loadstring(ngx.req.get_body_data()))))))
  } }
]]

describe("in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx

  local function start(http, init_worker)
    nginx = server.start {
      workers = 1, http = HTTP .. (http or ""), server = RUN, init_worker = init_worker,
    }
  end
  local function run(code) return (nginx:get("/run", "--data-binary " .. scripts.quote(code))) end

  after_each(function()
    nginx:stop()
    support.cleanup()
  end)

  for _, options in ipairs {
    "on_change = call, shared = true", "on_change = call",
    "decode = function(value) call() return value end", "index = { any = call }",
  } do
    it("a following table with " .. options .. " renews its timer in a backlog", function()
      start()
      -- An update of up to 512 records uses one timer.
      assert.equal("600 true true", run([[
        local topic = assert(store:topic("t", { cleanup_policy = "compact", partitions = 2 }))
        local state = assert(store:table("t", { follow = true, ]] .. options .. [[ }))
        for i = 1, 600 do assert(topic:append(i, "v")) end
        eventually(function() return state:count() == 600 and calls >= 600 end)
        return ("%d %s %s"):format(calls, timers >= 5, all_end())
      ]]))
      assert.equal("", nginx:errors())
    end)
  end

  it("work that cannot get a timer is rejected, and can be started later", function()
    start "lua_max_pending_timers 8;"
    assert.equal("true", run [[
      assert(store:topic("t", {}):append("k", "v"))
      local queue, is_done = assert(store:queue("t", { group = "g" })), false
      local function work() is_done = true end
      while ngx.timer.at(0.2, function() end) do end
      eventually(function() return queue:work(work) end)
      return eventually(function() return is_done end)
    ]])
  end)

  it("a job that retries logs one failure and one recovery", function()
    start()
    assert.equal("true", run [[
      local counts, resets = nil, 3
      assert(store:topic("t", {}):append("k", "first"))
      local job = assert(store:job {
        group = "g", topics = { "t" }, exactly_once = true, checkpoint = false,
        init = function(_, own) counts = assert(own:kv "counts") end,
        on_record = function(record)
          assert(counts:incr("k", 1, { init = 0 }))
          if record.value == "first" or resets == 0 then return end
          resets = resets - 1
          -- The job rejects such a write of its script, so another request makes it.
          local is_written
          ngx.timer.at(0, function() is_written = store:topic("counts"):append("k", 0) end)
          repeat ngx.sleep(0.001) until is_written
        end,
      })
      assert(job:wait(60000) and store:topic("t"):append("k", "second"))
      return job:wait(60000)
    ]])
    assert.matches("^[^\n]*another writer[^\n]*; retrying[^\n]*\n?$", nginx:errors())
  end)

  it("the keys that retention removes are reported in a timer that ends", function()
    start()
    assert.equal("true", run [[
      local topic = assert(store:topic("t", {}))
      assert(store:table("t", { follow = true, on_change = call }) and topic:append("k", "v"))
      eventually(function() return calls == 1 end)
      assert(topic:delete_records(1))
      return eventually(function() return calls == 2 end) and all_end()
    ]])
  end)

  it("tables that change together share a timer", function()
    start "lua_max_running_timers 16;"
    assert.equal("true", run [[
      local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
      for _ = 1, 300 do assert(store:kv("t", { follow = true, on_change = call })) end
      ngx.sleep(0.05)
      assert(topic:append("k", "v"))
      return eventually(function() return calls == 300 end) and all_end()
    ]])
  end)

  it("a table follows although no timer is free for its callbacks", function()
    start "lua_max_running_timers 1;"
    assert.equal("true", run [[
      assert(store:kv("t", { follow = true, on_change = call }))
      assert(store:topic("t"):append("k", "v"))
      return eventually(function() return calls == 1 end)
    ]])
  end)

  it("ngx.exit in a table's callback stops no other background work", function()
    start()
    assert.equal("true", run [[
      local has_exited
      assert(store:kv("bad", { follow = true, on_change = function()
        has_exited = true
        ngx.exit(0)
      end }))
      assert(store:kv("good", { follow = true, on_change = call }))
      assert(store:topic("bad"):append("k", "v"))
      eventually(function() return has_exited end)
      assert(store:topic("good"):append("k", "v"))
      return eventually(function() return calls >= 1 end)
    ]])
  end)

  local function start_consumer()
    local code
    for _, block in ipairs(manual.blocks("docs/openresty.md", "nginx")) do
      if block.heading == "Consumers" then code = block.code:match "{(.*)}" end
    end
    code = code:gsub('"/var/lib/app/log"', '(ngx.config.prefix() .. "store")')
    start(nil, (code:gsub('ngx%.log%(ngx%.NOTICE, "order ", record%.key%)', "call()")))
  end

  it("the manual's consumer continues after it has found no timer", function()
    start_consumer()
    assert.equal("true", run [[
      local at, rejected = ngx.timer.at, 0
      function ngx.timer.at() rejected = rejected + 1 return true end -- nginx has dropped it.
      assert(store:topic("orders"):append("k", "v"))
      eventually(function() return calls == 1 and rejected > 0 end)
      ngx.sleep(0.05)
      ngx.timer.at = at
      assert(store:topic("orders"):append("k", "v"))
      return eventually(function() return calls == 2 end)
    ]])
  end)

  it("the manual's consumer starts a timer for each poll", function()
    start_consumer()
    assert.equal("3 true", run [[
      for i = 1, 3 do
        assert(store:topic("orders"):append("k", "v"))
        eventually(function() return calls == i end)
      end
      return timers .. " " .. tostring(all_end())
    ]])
    assert.equal("", nginx:errors())
  end)
end)
