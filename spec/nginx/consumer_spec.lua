-- Consumers in a real nginx: a member in each worker, which others take over from when it is reloaded or killed.
local support = require "support"
local server = require "nginx.server"

if server.missing then
  describe("resty.sediment", function() it("consumes in nginx", function() pending(server.missing) end) end)
  return
end

describe("a consumer in each worker", function()
  local nginx, topic, handled

  before_each(function()
    local path, store = support.begin()
    -- The injected clock is in the past, so the workers' maintenance would expire unread records.
    topic, handled = store:topic("t", { partitions = 4, retention_ms = -1 }), store:topic("handled", {})
    nginx = server.start {
      workers = 2,
      init_worker = ([[
        local store = assert(require "resty.sediment".open("%s"))
        local handled = assert(store:topic "handled")
        consumer = assert(store:consumer { group = "g", topics = { "t" } })
        assert(ngx.timer.at(0, function()
          while not ngx.worker.exiting() do
            for _, record in ipairs(assert(consumer:poll { timeout_ms = 60000 })) do
              assert(handled:append(record.partition .. ":" .. record.offset, ngx.worker.pid()))
            end
            local done, message, code = consumer:commit(nil, { sync = true })
            assert(done or code == "fenced", message)
          end
          consumer:close()
        end))
      ]]):format(path),
      server = [[
        location /alive { content_by_lua_block { ngx.say "alive" } }
        location /assignment {
          content_by_lua_block { ngx.say(ngx.worker.pid(), " ", table.concat(consumer:assignment().t or {}, " ")) }
        }
      ]],
    }
  end)
  after_each(function()
    nginx:stop()
    support.cleanup()
  end)

  -- Appends so many, and waits until each has been handled; who did it, as a set of process ids.
  local function handle(count)
    local open, from, pids = {}, handled:latest(), {}
    for i = 1, count do
      local offset, p = topic:append("k", "v", { partition = i % 4 })
      open[p .. ":" .. offset] = true
    end
    for _, place, pid in handled:records { from = from, follow = true, timeout_ms = 60000 } do
      open[place], pids[pid] = nil, true
      if not next(open) then return pids end
    end
    error "some were not handled"
  end

  local function count(set)
    local n = 0
    for _ in pairs(set) do n = n + 1 end
    return n
  end

  -- One worker has every partition until the other has started and joined the group.
  local function workers_of_a_round()
    local deadline, workers = os.time() + 60, count(handle(400))
    while workers < 2 and os.time() < deadline do workers = count(handle(400)) end
    return workers
  end

  it("shares the work, and lets requests in while it waits", function()
    assert.equal(2, workers_of_a_round())
    assert.equal("alive\n", nginx:get "/alive")
    assert.equal("", nginx:errors())
  end)

  it("is taken over from when its worker is killed", function()
    handle(40)
    for _ = 1, 3 do
      nginx:kill_worker(1)
      handle(40)
    end
    assert.equal(2, workers_of_a_round())
  end)

  it("hands over at a reload", function()
    for _ = 1, 3 do
      local before = handle(40)
      nginx:reload()
      local after = handle(400)
      assert.truthy(next(before) and next(after))
    end
    assert.equal("", nginx:errors())
  end)
end)

describe("what init_by_lua* asked for", function()
  local nginx

  after_each(function()
    nginx:stop()
    support.cleanup()
  end)

  it("is there for consumers and tables of the workers", function()
    nginx = server.start {
      workers = 1,
      http = ([[
        init_by_lua_block {
          store = require "resty.sediment".open "%s"
          store:topic("t", {})
          store:topic("u", {})
        }
      ]]):format(support.path()),
      init_worker = [[
        consumer = assert(store:consumer { topics = { "t" } })
        state = assert(store:table "u")
      ]],
      server = "location / { content_by_lua_block { ngx.say(#consumer:poll(), ' ', state:count()) } }",
    }
    assert.equal("0 0\n", nginx:get "/")
  end)
end)

describe("a transaction that polls in a spawned thread", function()
  after_each(support.cleanup)

  it("loses no record if its request exits or aborts it", function()
    local path, store, topic = support.begin { retention_ms = -1 }
    local out = assert(store:topic("out", {}))
    for i = 1, 3 do assert(topic:append("k", i)) end
    local nginx = server.start {
      workers = 1,
      init_worker = ([[
        store = assert(require "resty.sediment".open("%s"))
        consumer = assert(store:consumer { group = "g", topics = { "t" } })
      ]]):format(path),
      server = [[location /copy { content_by_lua_block {
        ngx.say((store:transaction(function(tx)
          local thread = ngx.thread.spawn(function() return consumer:poll { max = 1 } end)
          local _, records = ngx.thread.wait(thread)
          tx:append(store:topic "out", "k", records[1].value)
          if ngx.var.args == "exit" then ngx.exit(200) end
          if ngx.var.args == "abort" then tx:abort() end
          tx:commit_offsets(consumer)
        end)))
      } }]],
    }
    finally(function() nginx:stop() end)
    for ending in ("exit commit abort commit commit"):gmatch "%a+" do nginx:get("/copy?" .. ending) end
    assert.equal("k=1 k=2 k=3", support.words(out:records()))
  end)
end)
