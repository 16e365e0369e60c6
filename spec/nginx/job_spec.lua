-- store:job in a real nginx with four workers, through examples/nginx/traffic.
local disk = require "disk"
local scripts = require "scripts"
local sediment = require "sediment"
local server = require "nginx.server"
local support = require "support"

local EXAMPLE = scripts.root .. "/examples/nginx/traffic"
local SIZE_MS, GRACE_MS = 5000, 2000

-- A request is dated by the number in its query, and every 20th has taken a minute. Each worker
-- reports its job's stats in a file, because a request cannot choose its worker.
local INIT = [[
  package.loaded.traffic = dofile(%q)
  function ngx.req.start_time()
    local n = tonumber(ngx.var.args) or 0
    return %.0f + n / 64 - (n %% 20 == 0 and 60 or 0)
  end
  ngx.timer.every(0.02, function()
    local stats, path = require("traffic").job:stats(), ngx.config.prefix() .. ngx.worker.pid()
    local file = assert(io.open(path .. ".new", "w"))
    file:write(stats.state, " ", stats.code or "", " ", stats.error or "")
    file:close()
    os.rename(path .. ".new", path)
  end)
]]

local RUN = [[
  location = /run { content_by_lua_block {
    ngx.req.read_body()
    ngx.print(tostring(select(2, pcall(loadstring(ngx.req.get_body_data())))))
  } }
]]

-- The example's lines for these records, and how many records they count, in all and as late.
local function oracle(hits)
  local sums, windows, newest, all, late = {}, {}, 0, 0, 0
  for _, url, _, timestamp in hits:records() do
    local finish = timestamp - timestamp % SIZE_MS + SIZE_MS
    local sum, window = sums[url] or { requests = 0, peak = 0, late = 0 }, url .. " " .. finish
    sums[url], sum.requests, newest = sum, sum.requests + 1, math.max(newest, timestamp)
    if finish + GRACE_MS <= newest then
      sum.late = sum.late + 1
    else
      windows[window] = (windows[window] or 0) + 1
      sum.peak = math.max(sum.peak, windows[window])
    end
  end
  for url, sum in pairs(sums) do
    all, late = all + sum.requests, late + sum.late
    sums[url] = ("requests=%d peak=%d late=%d"):format(sum.requests, sum.peak, sum.late)
  end
  return sums, all, late
end

describe("a job in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx, source, store, hits, stop_load

  before_each(function()
    source, nginx, support.now = support.foreign() .. "traffic.lua", nil, sediment.now()
  end)
  after_each(function()
    if stop_load then stop_load() end
    if store then store:close() end
    if nginx then nginx:stop() end
    stop_load, store = nil, nil
    support.cleanup()
  end)

  local function await(what, f)
    for _ = 1, 6000 do
      local result = f()
      if result then return result end
      require("system").sleep(0.01)
    end
    error("timed out before " .. what .. "\n" .. nginx:errors())
  end

  local function deploy(edits)
    local text = disk.read(EXAMPLE .. ".lua")
    for pattern, replacement in pairs(edits) do
      assert.matches(pattern, text)
      text = text:gsub(pattern, replacement)
    end
    disk.write(source, text)
  end

  local function start(edits)
    deploy(edits)
    nginx = server.start {
      init_worker = INIT:format(source, support.now / 1000 - 20 * 3600),
      server = disk.read(EXAMPLE .. ".conf"):match "include listen.conf;(.*)}" .. RUN,
    }
    store = assert(sediment.open(nginx.folder .. "/store", { background = false }))
    hits = assert(store:topic "hits")
  end

  local function run(code) return (nginx:get("/run", "--data-binary " .. scripts.quote(code))) end

  -- Waits until the stats of that many workers match; returns the index of one.
  local function workers(count, pattern)
    return await(count .. " workers have " .. pattern, function()
      local found = {}
      for i, pid in ipairs(nginx.pids) do
        local path = nginx.folder .. "/" .. pid
        if disk.exists(path) and disk.read(path):find(pattern) then found[#found + 1] = i end
      end
      return #found == count and found[1]
    end)
  end

  local function await_metric(name, value)
    local line = ("\nsediment_job_%s%%b{} %d\n"):format(name, value)
    await(line, function() return nginx:get("/metrics"):find(line) end)
  end

  local function totals()
    local found = {}
    for url, sum in nginx:get("/totals"):gmatch "(%S+) ([^\n]+)" do found[url] = sum end
    return found
  end

  local function catch_up()
    assert.equal("true", run "return assert(require'traffic'.job:wait())")
  end

  -- A record of the present closes all windows but its own.
  local function check_totals()
    local expected, all, late = oracle(hits)
    assert(hits:append("/now", "200"))
    catch_up()
    await("the totals are complete", function()
      local count = 0
      for _, sum in pairs(totals()) do count = count + tonumber(sum:match "%d+") end
      return count >= all
    end)
    assert.same(expected, totals())
    return all, late
  end

  -- With idle_ms, a stalled machine would change which records are late.
  local IDLE = ' idle_ms = "1s",'

  it("counts each request once under load, kills and reloads", function()
    start { [IDLE] = "", ["append%(url"] = "%0 .. ngx.var.args %% 7" }
    stop_load = nginx:load("/page?", 4)
    for round = 1, 6 do
      local runner, goal = workers(1, "^running"), hits:latest() + 300
      if round % 2 == 1 then catch_up() end
      await("more requests", function() return hits:latest() >= goal end)
      if round % 3 == 0 then nginx:reload() else nginx:kill_worker(runner) end
    end
    stop_load()
    stop_load = nil
    -- Once the workers have exited, they have logged all their requests.
    nginx:reload()
    await("the old workers exit", function()
      return select(2, nginx:log():gsub("exited with code 0", "")) == 12
    end)
    local all, late = check_totals()
    assert.is_true(all >= 1800 and late >= all * 0.04, late .. " of " .. all)
    workers(3, "^standby")
    assert.is_nil(nginx:errors():find "%[error%]", nginx:errors())
  end)

  it("reports a failure, and resumes after a reload with fixed code", function()
    start { [IDLE] = "", ["hit, increment%)"] = '%0 assert(hit.key ~= "/bad", "a bug")' }
    for n, url in ipairs { "/a", "/a", "/bad", "/a", "/b" } do nginx:get(url .. "?" .. n) end
    await("all are logged", function() return hits:latest() == 5 end)
    workers(1, "^failed script .*a bug")
    workers(3, "^standby script .*a bug")
    assert.matches("sediment: job .traffic.: [^\n]*a bug", nginx:errors())
    await_metric("failed", 1)
    await_metric("running", 0)
    deploy { [IDLE] = "" }
    nginx:reload()
    workers(1, "^running  $")
    workers(3, "^standby  $")
    await("the old workers exit", function()
      return select(2, nginx:log():gsub("exited with code 0", "")) == 4
    end)
    await_metric("failed", 0)
    await_metric("running", 1)
    assert.equal(5, (check_totals()))
  end)

  it("closes the last window by the clock", function()
    start {}
    nginx:get "/caf%C3%A9?1"
    await("the window closes", function() return next(totals()) end)
    assert.same({ ["/caf%C3%A9"] = "requests=1 peak=1 late=0" }, totals())
    assert.equal("", nginx:errors())
  end)

  it("rejects a checkpoint, and a window outside a job", function()
    start {}
    local open = "local store = require'resty.sediment'.open(ngx.config.prefix() .. 'store') "
    local job = "return select(3, store:job { group = 'g', topics = { 'hits' }, on_record = type, "
    assert.equal("unsupported", run(open .. job .. "checkpoint = true })"))
    assert.equal("unsupported", run(open .. job .. "exactly_once = true })"))
    assert.matches("the store that init gets", run(open .. "store:window('w', {})"))
  end)
end)
