-- What a server's handlers do when its disk fails, and when an operator adds partitions.
local manual = require "manual"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

if server.missing then
  describe("a server", function() it("runs in nginx", function() pending(server.missing) end) end)
  return
end

local UNCONFIRMED = "stored but unconfirmed; do not repeat\n500"
local FAIL_SYNCS = [[location = /fail { content_by_lua_block {
  require("sediment.core").flush_poll = function() return nil, "no disk", "io" end
} }]]

describe("a server", function()
  local nginx

  after_each(function()
    if nginx then nginx:stop() end
    nginx = nil
    support.cleanup()
  end)

  local function ask(url, options)
    return nginx:get(url, "-w '%{http_code}' " .. (options or ""))
  end

  local function start_guide(heading)
    local conf = manual.read("docs/openresty.md"):match("# " .. heading .. "\n.-```nginx(.-)```")
    nginx = server.start {
      workers = 1, http = conf:match "init_by_lua_block %b{}",
      init_worker = conf:match("init_worker_by_lua_block (%b{})"):sub(2, -2)
        :gsub("/var/lib/app/log", support.path()),
      server = conf:match("server (%b{})"):sub(2, -2):gsub("listen [%d.:]+;", "") .. FAIL_SYNCS,
    }
    nginx:get "/fail"
  end

  local function start_example(init_worker, handler)
    local examples = scripts.root .. "/examples/nginx/?.lua;"
    nginx = server.start {
      workers = 1, http = 'init_by_lua_block { require "resty.sediment" }',
      init_worker = ("package.path = %q .. package.path\n"):format(examples) .. init_worker,
      server = "location / { content_by_lua_block { " .. handler .. " } }" .. FAIL_SYNCS,
    }
    nginx:get "/fail"
  end

  describe("answers that a record is stored but unconfirmed", function()
    it("in the synopsis", function()
      start_guide "Synopsis"
      assert.equal(UNCONFIRMED, ask("/orders?id=a", "-d text"))
    end)

    it("in the config cache", function()
      start_guide "A config cache"
      assert.equal(UNCONFIRMED, ask("/config/theme", "-X PUT -d dark"))
      assert.equal("dark\n200", ask "/config/theme")
      assert.equal(UNCONFIRMED, ask("/config/theme", "-X DELETE"))
    end)

    it("in the example feature_flags", function()
      start_example('require "feature_flags"', 'require("feature_flags").serve "beta"')
      assert.equal(UNCONFIRMED, ask("/", "-X PUT -d on"))
      assert.equal(UNCONFIRMED, ask("/", "-X DELETE"))
    end)

    it("in the example work_queue", function()
      start_example('require("work_queue").start(ngx.config.prefix() .. "store")',
        'require("work_queue").serve "first"')
      assert.equal(UNCONFIRMED, ask("/", "-d text"))
    end)

    it("in the example login", function()
      start_example('require "login"', 'require("login")[ngx.var.uri:sub(2)]()')
      local cookie = ask("/start", "-i -d 'user=ann&password=secret'"):match "session=[^;]+"
      assert.equal(UNCONFIRMED, ask("/finish", "-b " .. cookie))
    end)
  end)

  for _, phase in ipairs { "init", "init_worker" } do
    it("reloads after partitions were added to a topic of " .. phase, function()
      local path = support.path()
      local declare = ([[local store = assert(require("resty.sediment").open %q)
        orders = assert(store:topic("orders", { partitions = 4 }))]]):format(path)
      nginx = server.start {
        workers = 1, init_worker = phase == "init_worker" and declare or nil,
        http = phase == "init" and "init_by_lua_block { " .. declare .. " }" or nil,
        server = [[location / { content_by_lua_block {
          assert(orders:append("ana", "1"))
          ngx.print(ngx.worker.pid(), " ", (orders:partitions()))
        } }]],
      }
      assert.equal(nginx.pids[1] .. " 4", nginx:get "/")
      assert(support.open(path):topic("orders"):alter { partitions = 8 })
      nginx:reload()
      assert.equal(nginx.pids[1] .. " 8", nginx:get "/")
    end)
  end
end)
