-- resty.sediment.dict in a real nginx. spec/dict has the cases that need no server.
local disk = require "disk"
local server = require "nginx.server"
local support = require "support"

if server.missing then
  describe("a dict in nginx", function() it("runs", function() pending(server.missing) end) end)
  return
end

describe("a dict in nginx", function()
  local nginx, path

  before_each(function() path = support.path() end)
  after_each(function()
    if nginx then nginx:stop() end
    nginx = nil
    support.cleanup()
  end)

  local function start(conf)
    if nginx then nginx:stop() end
    conf.http = ([[
      lua_shared_dict real 16m;
      init_by_lua_block {
        path = %q
        store = assert(require("resty.sediment").open(path))
        ngx.shared.d = assert(require("resty.sediment.dict").new(store, "d"))
        %s
      }]]):format(path, conf.init or "")
    nginx = server.start(conf)
  end

  local function content(code) return "location / { content_by_lua_block { " .. code .. " } }" end

  it("returns what a real dict returns", function()
    start { workers = 1, server = content [[
      local differential = require "nginx.dict_differential"
      local seed, ours = tonumber(ngx.var.arg_seed), ngx.shared.d
      if ngx.var.arg_timed then
        local timed = assert(require("resty.sediment").open(path .. seed,
          { clock = differential.clock, background = false }))
        ours = assert(require("resty.sediment.dict").new(timed, "d"))
      end
      ngx.shared.real:flush_all()
      ngx.shared.real:flush_expired()
      ngx.print(select(2, pcall(differential.run, ngx.shared.real, ours, seed, 6000,
        ngx.var.arg_timed ~= nil)))
    ]] }
    local first = tonumber(os.getenv "SEED") or jit and 11 or 1
    for i, query in ipairs { "", "&timed=1", "&timed=1" } do
      local outcomes = nginx:get("/?seed=" .. first + i - 1 .. query)
      assert((tonumber(outcomes) or 0) >= 130, outcomes)
    end
    assert.equal("", nginx:errors())
  end)

  it("works in each phase of a worker, and raises an error in the master", function()
    local function count(name) return name .. "_by_lua_block { note() }" end
    start {
      workers = 1, init = [[
        refusal = select(2, pcall(ngx.shared.d.get, ngx.shared.d, "k"))
        assert(ngx.shared.d:capacity() > 0)
        function note() assert(ngx.shared.d:rpush("phases", ngx.get_phase())) end
      }
      exit_worker_by_lua_block { note() }
      upstream self { server unix:%(socket); balancer_by_lua_block { note() } ]],
      init_worker = "note() ngx.timer.at(0, note)",
      server = [[
        location = /refusal { content_by_lua_block { ngx.print(refusal) } }
        location / { set_by_lua_block $x { note() } proxy_pass http://self/refusal; ]]
        .. count "rewrite" .. count "access" .. count "header_filter" .. count "body_filter"
        .. count "log" .. "}",
    }
    assert.matches("^dict: not in init_by_lua", nginx:get "/")
    nginx:stop()
    local dict = require("resty.sediment.dict").new(support.open(path), "d")
    local seen = {}
    for _ = 1, dict:llen "phases" do seen[dict:lpop "phases"] = true end
    assert.same({
      init_worker = true, timer = true, set = true, rewrite = true, access = true, balancer = true,
      header_filter = true, body_filter = true, log = true, exit_worker = true,
    }, seen)
    assert.equal("", nginx:errors())
  end)

  it("does not yield while its table is built and grows", function()
    local topic = support.open(path):topic("d", { cleanup_policy = "compact" })
    for i = 1, 30000 do topic:append(i, "s:0:0:old") end
    start { workers = 1, server = content [[
      local writer = ngx.thread.spawn(function()
        assert(ngx.shared.d:get(30000) == "old")
        for i = 30001, 60000 do assert(ngx.shared.d:add(i, "new", 100)) end
      end)
      ngx.print(coroutine.status(writer), " ", #ngx.shared.d:get_keys(0))
    ]] }
    assert.equal("zombie 60000", nginx:get "/")
    assert.equal("", nginx:errors())
  end)

  it("is atomic across workers, and keeps its contents over a restart", function()
    local conf = { server = content [[
      local d, id = ngx.shared.d, ngx.var.arg_id
      if not id then return ngx.print(d:get "n", " ", d:get "winners", " ", d:llen "queue") end
      for i = 1, 20 do
        assert(d:incr("n", 1, 0))
        if d:add("slot" .. math.floor(id / 8) .. ":" .. i, id) then d:incr("winners", 1, 0) end
        assert(d:rpush("queue", id .. ":" .. i))
        ngx.say(assert(d:lpop "queue"))
      end
    ]] }
    start(conf)
    local popped, count = {}, 0
    for line in nginx:get("/?id=[0-199]", "-Z --parallel-immediate"):gmatch "[^\n]+" do
      assert(line:find "^%d+:%d+$" and not popped[line], line)
      popped[line], count = true, count + 1
    end
    assert.equal(4000, count)
    assert.equal("", nginx:errors())
    start(conf)
    assert.equal("4000 500 0", nginx:get "/")
  end)

  it("loses and repeats no acknowledged increment when workers are killed", function()
    local conf = { server = content [[
      local d, sums = ngx.shared.d, {}
      if ngx.var.uri == "/total" then return ngx.print(d:get "n" or 0) end
      for i = 1, 50 do sums[i] = assert(d:incr("n", 1, 0)) end
      ngx.say(table.concat(sums, " "))
    ]] }
    start(conf)
    local finish = nginx:load("/", 8)
    for i = 1, 12 do
      nginx:get "/"
      if i == 6 then nginx:reload() else nginx:kill_worker(i % 4 + 1) end
    end
    local seen, highest = {}, 0
    for sum in finish():gmatch "%d+" do
      assert(not seen[sum], sum)
      seen[sum], highest = true, math.max(highest, tonumber(sum))
    end
    local total = tonumber(nginx:get "/total")
    assert(highest > 0 and total >= highest, total)
    disk.run(("kill -KILL %s %s"):format(nginx:master(), table.concat(nginx.pids, " ")))
    os.remove(nginx.folder .. "/nginx.pid")
    start(conf)
    assert.equal(total, tonumber(nginx:get "/total"))
  end)

  it("lets finalizers delete keys in the middle of other calls", function()
    start { workers = 1, server = content [[
      local ffi, d, released = require "ffi", ngx.shared.d, 0
      collectgarbage("setpause", 0)
      for i = 1, 5000 do
        assert(d:add("lock" .. i, true, 1000))
        ffi.gc(ffi.new "int[1]", function() released = released + (d:delete("lock" .. i) and 1) end)
        assert(d:incr("n", 1, 0) == i)
      end
      local early = released
      collectgarbage()
      collectgarbage()
      ngx.print(early > 0, " ", released, " ", table.concat(d:get_keys(0), ","))
    ]] }
    assert.equal("true 5000 n", nginx:get "/")
    assert.equal("", nginx:errors())
  end)
end)
