-- The logging examples on 64-bit ids, NULLs, non-ASCII text and late events.
local disk = require "disk"
local scripts = require "scripts"
local sediment = require "sediment"
local server = require "nginx.server"
local support = require "support"

local ID = "9223372036854775807"

local function await(what, is_done)
  for _ = 1, 3000 do
    if is_done() then return end
    require("system").sleep(0.02)
  end
  error("timed out before " .. what)
end

describe("with awkward data,", function()
  if server.missing then return it("the examples run", function() pending(server.missing) end) end
  local directory, nginx

  before_each(function()
    directory, nginx = support.foreign(), nil
    support.now = sediment.now()
  end)
  after_each(function()
    if nginx then nginx:stop() end
    support.cleanup()
  end)

  local function start(name, prelude)
    local examples = scripts.root .. "/examples/nginx/"
    local block = disk.read(examples .. name .. ".conf"):match "\nserver %b{}"
    local init = "local example = dofile(%q) package.loaded.%s = example %s example.open(%q)"
    nginx = server.start {
      workers = 1,
      init_worker = init:format(examples .. name .. ".lua", name, prelude, directory .. "store"),
      http = "lua_check_client_abort on;"
        .. block:gsub("include listen.conf", "listen unix:%%(folder)/8080"),
    }
    nginx.socket = nginx.folder .. "/8080"
  end

  it("access_log streams every record on one line", function()
    assert(support.open(directory .. "store"):topic("requests", {}):append_batch {
      { key = ID, value = "Zoë\n茶" }, { key = "null" }, { value = "late", timestamp = 1 },
    })
    start("access_log", "")
    local curl = "echo $$; exec curl -sN -m60 -H 'Last-Event-ID: -1' --unix-socket %s http://n/tail"
    local pipe, seen = assert(io.popen(curl:format(scripts.quote(nginx.socket)))), {}
    local pid = pipe:read "*l"
    while #seen < 3 do seen[#seen + 1] = assert(pipe:read "*l"):match "^data: (.*)" end
    os.execute("kill " .. pid)
    pipe:close()
    assert.same({ ID .. " Zoë\\x0A茶", "null -", "- late" }, seen)
  end)

  it("edge mirrors both topics unchanged", function()
    local center = support.open(directory .. "center")
    local requests = assert(center:topic("requests", { partitions = 4 }))
    assert(center:topic("config", { cleanup_policy = "compact" }):append_batch {
      { key = "gone", value = "1" }, { key = "gone" }, { key = ID, value = "null" },
      { key = "é", value = "茶", timestamp = 1 },
    })
    start("edge", ("example.configure(%q, 'e')"):format(directory .. "center"))
    await("the config has arrived", function() return nginx:status "/config/%C3%A9" == 200 end)
    assert.matches("^" .. ID .. " = null\né = 茶\n?$", (nginx:get "/config"))
    await("the request has arrived", function()
      for p = 0, 3 do
        if support.words(requests:records { partition = p }):find "/config/é=" then return true end
      end
    end)
  end)
end)
