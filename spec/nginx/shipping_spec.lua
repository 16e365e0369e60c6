-- The server of docs/shipping.md, with two workers. A second nginx is its receiver.
local core = require "sediment.core"
local disk = require "disk"
local manual = require "manual"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

-- It appends "MODE ID ID ..." to the file `batches` for each request, and then acts by the mode.
local RECEIVER = [[
client_body_buffer_size 4m;
location = /logs { content_by_lua_block {
  local file = assert(io.open("DIR/mode"))
  local mode, ids = file:read "*a", {}
  file:close()
  ngx.req.read_body()
  for line in ngx.req.get_body_data():gmatch "([^\n]*)\n" do
    assert(not line:find "[\128-\255]")
    ids[#ids + 1] = require("cjson").decode(line).id
  end
  file = assert(io.open("DIR/batches", "a"))
  file:write(mode .. " " .. table.concat(ids, " ") .. "\n")
  file:close()
  if mode == "hang" then ngx.sleep(3) end
  ngx.exit(tonumber(mode) or 504)
} }]]

local function await(what, is_true)
  for _ = 1, 3000 do
    if is_true() then return end
    core.sleep_ms(20)
  end
  error("timed out waiting for " .. what)
end

describe("the guide to shipping logs", function()
  local lua = manual.blocks("docs/shipping.md", "lua")

  it("has the files of the example", function()
    assert.equal(manual.read "examples/nginx/shipping.lua", lua[1].code)
    assert.equal(manual.read "examples/nginx/shipping_job.lua", lua[2].code)
  end)

  if server.missing then return pending(server.missing) end
  local directory, nginx, receiver

  local function set_mode(mode)
    disk.write(directory .. "mode.new", mode)
    assert(os.rename(directory .. "mode.new", directory .. "mode"))
  end

  -- The job's address is a link, so that it refuses connections until the receiver has started.
  local function start_receiver()
    receiver = server.start { workers = 1, server = RECEIVER:gsub("DIR/", directory) }
    assert.equal(0, disk.run(("ln -s '%s' '%ssink'"):format(receiver.socket, directory)))
  end

  before_each(function()
    directory, receiver = support.foreign(), nil
    disk.write(directory .. "shipping.lua", lua[1].code)
    local connect = ("connect(%q)"):format("unix:" .. directory .. "sink")
    disk.write(directory .. "shipping_job.lua", (lua[2].code:gsub("connect%b()", connect)))
    disk.write(directory .. "batches", "")
    set_mode "200"
    local conf = manual.blocks("docs/shipping.md", "nginx")[1].code
    local init = ("init_by_lua_block { package.path = '%s?.lua;' .. package.path %s }")
      :format(directory, conf:match "init_by_lua_block {(.-)}")
    nginx = server.start {
      workers = 2, http = init .. conf:match "lua_socket_log_errors off;",
      init_worker = conf:match "init_worker_by_lua_block {(.-)}",
      server = conf:match "listen [^\n]*(.*)}%s*}",
    }
  end)

  after_each(function()
    support.cleanup(function()
      nginx:stop()
      if receiver then receiver:stop() end
    end)
  end)

  local function store() return support.open(nginx.folder .. "/store") end

  local function ids_in(name)
    local ids = {}
    for _, _, value in store():topic(name):records { format = "string" } do
      ids[#ids + 1] = value:match '"id":"(%x+)"'
    end
    return ids
  end

  local function has_shipped_all()
    local opened = store()
    local group, log_end = opened:group "ship", opened:topic("requests"):latest()
    return group and group.offsets.requests and group.offsets.requests[0].offset == log_end
  end

  -- Returns the ids that the receiver has answered with that status, in their order.
  local function received(status)
    local ids = {}
    for mode, line in disk.read(directory .. "batches"):gmatch "(%w+) ([^\n]*)" do
      for id in line:gmatch(mode == status and "%x+" or "^$") do ids[#ids + 1] = id end
    end
    return ids
  end

  local function await_answer(status)
    local before = #received(status)
    await("a call that gets " .. status, function() return #received(status) > before end)
  end

  local function request(count)
    local before = store():topic("requests"):latest()
    for _ = 1, count do assert.equal("hello\n", nginx:get "/") end
    local topic = store():topic "requests"
    await("the entries", function() return topic:latest() == before + count end)
  end

  local function kill_workers()
    nginx:kill_worker(1)
    nginx:kill_worker(2)
  end

  it("loses nothing, and repeats only the batches of failed and killed calls", function()
    local stop_load = nginx:load("/?n=", 4)
    await("the outage", function() return nginx:errors():find "in on_batch" end)
    nginx:reload()
    set_mode "503"
    start_receiver()
    await_answer "503"
    local groups = scripts.sediment(nginx.folder, "groups", "--store", "store")
    assert.matches("ship +1 +[%d,]+ +retrying: ", groups)
    set_mode "200"
    await_answer "200"
    for _ = 1, 3 do nginx:reload() end
    local _, count, failures = stop_load()
    assert.equal("", failures)
    local topic = store():topic "requests"
    await("the entries", function() return topic:latest() == count end)
    await("the backlog", has_shipped_all)

    for _, mode in ipairs { "hang", "503" } do
      set_mode(mode)
      local before = #received(mode)
      request(3)
      await("a call", function() return #received(mode) > before end)
      kill_workers()
      set_mode "200"
      await("the takeover", has_shipped_all)
    end

    assert.equal(count + 6, #ids_in "requests")
    assert.same(ids_in "requests", received "200")
  end)

  it("sets a rejected batch aside, and sends bytes that are not UTF-8 as text", function()
    set_mode "400"
    start_receiver()
    request(2)
    await("the rejection", has_shipped_all)
    set_mode "200"
    nginx:get("/", "--request-target \"$(printf '/\\377')\"")
    await_answer "200"
    assert.same({ 2, 1 }, { #ids_in "rejected", #received "200" })
    assert.same(received "400", ids_in "rejected")
  end)

  it("logs a request that nginx rejects before any location, but not /metrics", function()
    assert.equal(200, nginx:status "/metrics")
    assert.equal(400, nginx:status("/", "-H 'Host:'"))
    local topic = store():topic "requests"
    await("the entry", function() return topic:latest() > 0 end)
    local statuses = {}
    for _, _, entry in topic:records() do statuses[#statuses + 1] = entry.status end
    assert.same({ 400 }, statuses)
  end)

  it("keeps shipping after a reload with a broken script, in new workers too", function()
    start_receiver()
    disk.write(directory .. "shipping_job.lua", "a syntax error")
    nginx:signal "HUP"
    await("the error", function() return nginx:errors():find "init_by_lua error.*shipping_job" end)
    kill_workers()
    request(2)
    await("the batch", has_shipped_all)
    assert.equal(2, #received "200")
  end)
end)
