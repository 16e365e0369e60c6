-- The job of make demo, deployed: unprivileged nginx workers append the exchange rates, a sidecar
-- in another PID namespace keeps a table of them, and root runs every command meanwhile.
-- It uses every 20th day, or all days if RATES=all (make deployment).
local disk = require "disk"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

local ALL = os.getenv "RATES" == "all"
local DAY_STEP, ROUNDS = ALL and 1 or 20, ALL and 8 or 2
local CLIENTS = 4 -- Each sends its own currencies, which keeps the records of a key in order.

local CONTAINER = "unshare --pid --fork --kill-child " ..
  "setpriv --reuid 61002 --regid 61002 --groups $(id -g nobody) "

local FILES = {}

FILES["topics.lua"] = [[
return {
  rates = {
    cleanup_policy = "compact", min_cleanable_dirty_ratio = 0, segment_bytes = "16KiB",
    segment_ms = "36500d", message_timestamp_after_max_ms = "36500d",
  },
  requests = {
    retention_ms = -1, segment_bytes = "8KiB",
    remote_storage_enable = true, local_retention_bytes = 0,
  },
  scratch = { cleanup_policy = "compact" },
}]]

FILES["policy.lua"] = "return { key = function() end }"

FILES["print.lua"] = [[
return { topics = { "requests" }, on_record = function(record) print(record.value) end }]]

FILES["app.lua"] = [[
local directory = ...
local days, currencies = require("ecb").days(directory .. "rates.csv", -1)
local store = assert(require("resty.sediment").open(directory .. "store"))
local rates, requests = assert(store:topic "rates"), assert(store:topic "requests")
return function(clients)
  local n = tonumber(ngx.var.arg_day)
  for i = tonumber(ngx.var.arg_client), #currencies, clients do
    local currency = currencies[i]
    if days[n].rates[currency] or n > 1 and days[n - 1].rates[currency] then
      assert(rates:append(currency, days[n].rates[currency], { timestamp = days[n].ms }))
    end
  end
  assert(requests:append(nil, ngx.var.args))
  ngx.say "ok"
end]]

FILES["sidecar.lua"] = [[
local store = assert(require("sediment").open "store")
local rates = assert(store:table("rates", { snapshot = true, snapshot_every = 1000 }))
print "ready"
io.flush()
repeat
  local running = io.open "running"
  assert(rates:wait(20))
until not (running and running:close())
assert(rates:update())
for currency, rate in rates:pairs() do print(currency .. "=" .. rate) end
assert(rates:close())
assert(store:close())]]

local COMMANDS = {
  "apply topics.lua", "run print.lua -q >> printed", "topics", "topics rates", "cat rates",
  "run print.lua --group scratch", "groups", "groups print", "groups scratch --delete",
  "policy scratch policy.lua", "policy", "policy scratch --delete", "maintain", "verify",
  "schemas",
  "backup backup-ROUND", "verify --store backup-ROUND", "copy store requests copy",
  "import scratch backup-ROUND/rates-0", "produce scratch policy.lua --key k", "erase scratch k",
  "put scratch k v", "delete scratch k", "queue mail", "queue mail senders --retry-dead",
  "get rates USD", "dump rates", "segments requests --batches", "explain rates", "plan", "defaults",
  "compact rates", "metrics", "report -o report.html", "help", "completion bash", "tier",
  "trim requests --before 3650d", "load days rates.csv --key Date",
  'restore "file://$PWD/tier" restored-ROUND', "topics scratch --delete",
}

local function contents(state)
  local values = {}
  for key, value in state:pairs() do values[key] = value end
  assert(state:close())
  return values
end

describe("the exchange rates job, deployed", function()
  local directory, nginx, sidecar

  local function in_directory(command)
    return ([[exec 2>&1; root=$PWD; cd %s && umask 077 && export SEDIMENT_STORE=store \
      LUA_PATH='lua/?.lua;lua/?/init.lua;;' LUA_CPATH='build/%s/?.so;;' && { %s; }
      echo "status $?"]]):format(scripts.quote(directory), jit and "luajit" or "5.4", command)
  end

  local function shell(command)
    local output, status = scripts.shell(in_directory(command)):match "^(.*)status (%d+)\n$"
    assert.equal("0", status, command .. "\n" .. output:sub(-2000))
    return output
  end

  local function sediment(arguments) return shell(disk.lua() .. " bin/sediment " .. arguments) end

  -- Other users may have no access to the checkout, so they run a copy.
  local function install()
    for name, text in pairs(FILES) do disk.write(directory .. name, text) end
    shell [[tar -cf - -C "$root" bin lua build/5.4/sediment build/luajit/sediment | tar -xf - &&
      cp "$root/examples/ecb.lua" lua && touch running]]
    shell(([[gzip -dc "$root/examples/data/eurofxref-hist.csv.gz" |
      awk 'NR == 1 || (NR - 2) %% %d == 0' > rates.csv]]):format(DAY_STEP))
    shell "chmod -R a+rX . && install -d -o nobody -g $(id -g nobody) -m 770 store tier"
    sediment 'defaults --set "remote.storage.url=file://$PWD/tier"'
    sediment "apply topics.lua"
    shell(disk.lua() .. [[ -e 'local store = require("sediment").open "store"
      assert(store:topic("mail", {}):append("k", "v"))
      local queue = assert(store:queue("mail", { group = "senders" }))
      assert(queue:reject(queue:take()) and store:close())']])
  end

  local function start_nginx()
    return server.start {
      user = "user nobody " .. shell "id -gn nobody" .. ";",
      lua = [[lua_package_path "%(app)lua/?.lua;%(app)lua/?/init.lua;;";
        lua_package_cpath "%(app)build/luajit/?.so;;";]],
      app = directory,
      http = [[init_by_lua_block {
        package.loaded.app = loadfile "%(app)app.lua" "%(app)"
        os.execute "cd '%(folder)' && chmod a+x . .. && chown nobody events"
      }]],
      server = ('location / { content_by_lua_block { require "app"(%d) } }'):format(CLIENTS),
    }
  end

  local function append_during(command, first_day, last_day)
    local clients = {}
    for i = 1, CLIENTS do
      clients[i] = nginx:begin(("/?client=%d&day=[%d-%d]"):format(i, first_day, last_day))
    end
    sediment(command)
    for _, client in ipairs(clients) do
      local _, acknowledged = client:read("*a"):gsub("ok\n", "")
      client:close()
      assert.equal(last_day - first_day + 1, acknowledged, nginx:errors())
    end
  end

  local function stop_sidecar()
    os.remove(directory .. "running")
    local output = sidecar:read "*a"
    sidecar:close()
    sidecar = nil
    return output
  end

  before_each(function() directory = support.foreign() end)

  after_each(function()
    if sidecar then stop_sidecar() end
    if nginx then nginx:stop() end
    support.cleanup()
  end)

  it("includes every command", function()
    local used = "\n" .. table.concat(COMMANDS, " \n")
    local listed = scripts.sediment(directory, "--help"):match "Commands:(\n   %l.-)\n\n"
    for name in listed:gmatch "\n   (%l+)" do assert.matches("\n" .. name .. " ", used) end
  end)

  it("ends with the table of make demo", function()
    if server.missing then return pending(server.missing) end
    if disk.run(CONTAINER .. 'test -x "${TMPDIR:-/tmp}" 2> /dev/null') ~= 0 then
      return pending "needs root, PID namespaces and a TMPDIR that other users can enter"
    end
    install()
    nginx = start_nginx()
    sidecar = assert(io.popen(in_directory(CONTAINER .. disk.lua() .. " sidecar.lua")))
    assert.equal("ready", sidecar:read "*l")

    local days, sent = tonumber(shell "wc -l < rates.csv") - 1, 0
    for round = 1, ROUNDS do
      for i, command in ipairs(COMMANDS) do
        local last = math.floor(days * ((round - 1) * #COMMANDS + i) / (ROUNDS * #COMMANDS))
        append_during(command:gsub("ROUND", round), sent + 1, last)
        sent = last
      end
      nginx:reload() -- New workers must open the files that root has created.
    end
    nginx:stop()
    assert.equal("", nginx:errors())

    local output, kept = stop_sidecar(), {}
    assert.matches("status 0\n$", output)
    for currency, rate in output:gmatch "(%u+)=(%S+)" do kept[currency] = rate end

    shell(disk.lua() .. ' "$root/examples/rates.lua" demo rates.csv')
    local demo = support.open(directory .. "demo", { readonly = true })
    local store = support.open(directory .. "store", { readonly = true })
    assert.truthy(kept.USD)
    assert.same(contents(demo:table "rates"), kept)
    assert.same(kept, contents(store:table "rates"))
    assert.equal(demo:topic("rates"):latest(), store:topic("rates"):latest())
    assert.is_true(store:topic("rates"):stats().partitions[0].clean_offset > 0, "it was compacted")
    assert.equal("remote", store:topic("requests"):segments()[1].tier)

    sediment "run print.lua -q >> printed"
    assert.equal(days * CLIENTS, tonumber(shell "wc -l < printed"))
    assert.equal(days * CLIENTS, tonumber(shell "sort -u printed | wc -l"))
    sediment "verify"
    assert.equal("", shell "find store tier -user root -o ! -group $(id -g nobody) -o -perm /007")
    if ALL then
      print(("\n%d days, %d records, %d currencies in both tables")
        :format(days, store:topic("rates"):latest(), select(2, output:gsub("=", ""))))
    end
  end)
end)
