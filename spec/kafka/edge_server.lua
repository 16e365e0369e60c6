-- One server of examples/nginx/edge, started as a user starts it, and a client that loads it.
local disk = require "disk"
local real = require "kafka.real"
local scripts = require "scripts"

local Edge = {}
Edge.__index = Edge

Edge.KEYS = 8 -- The client looks up k0 to k7, which always have a value.

local LIMIT_SECONDS = 300
local REFUSED, TIMED_OUT = "7", "28" -- curl's exit codes

--- Returns the first true result of `f`. Its second result explains a failure.
function Edge.await(what, f)
  local deadline, found, why = os.time() + LIMIT_SECONDS
  repeat
    found, why = f()
    if found then return found end
    disk.run "sleep 0.2"
  until os.time() > deadline
  error(("timed out waiting until %s: %s"):format(what, tostring(why)), 2)
end

-- nginx is a daemon, so this stops it if the spec is killed.
local WATCHDOG = [[
( trap '' INT TERM HUP
  while [ -e '%s' ] && kill -0 $PPID; do sleep 0.5; done
  kill $(cat '%s/nginx.pid') ) > /dev/null 2>&1 &
]]

function Edge.new(directory, id)
  local folder = directory .. "/" .. id
  assert(real.run(("mkdir '%s'"):format(folder)))
  os.execute(WATCHDOG:format(folder, folder))
  return setmetatable({ id = id, folder = folder }, Edge)
end

function Edge:curl()
  return ("curl -s --max-time 120 --unix-socket '%s/socket'"):format(self.folder)
end

function Edge:get(url) return scripts.shell(("%s 'http://nginx%s'"):format(self:curl(), url)) end

--- The arguments choose another example, a copy of the checkout, and a link to the cluster.
function Edge:start(example, root, cluster)
  local command = "EDGE_CLUSTER='%s' EDGE_ID=%s "
    .. "sh '%s/examples/nginx/start' %s '%s' 'unix:%s/socket' 2>&1"
  local output = scripts.shell(command:format(cluster or real.PATH, self.id, root or ".",
    example or "edge", self.folder, self.folder))
  assert(output:find "to stop it", output)
  Edge.await(self.id .. " has a pid", function() return self:master() end)
end

function Edge:master()
  return scripts.shell(("cat '%s/nginx.pid' 2> /dev/null"):format(self.folder)):match "%d+"
end

function Edge:stop()
  if not self:master() then return end
  real.run("kill -QUIT " .. self:master())
  Edge.await(self.id .. " stops", function() return not self:master() end)
end

function Edge:workers()
  local command, pids = "grep -ls '^PPid:[[:space:]]*%s$' /proc/[0-9]*/status", {}
  for pid in scripts.shell(command:format(self:master())):gmatch "%d+" do pids[#pids + 1] = pid end
  return pids
end

--- Returns once the old workers have exited.
function Edge:reload()
  local old = self:workers()
  assert(real.run("kill -HUP " .. self:master()))
  for _, pid in ipairs(old) do
    Edge.await("an old worker exits", function() return not real.run("kill -0 " .. pid) end)
  end
end

--- Kills the workers that run a mirror, which have librdkafka's threads. Returns their number.
function Edge:kill_mirrors()
  return Edge.await(self.id .. " runs a mirror", function()
    local killed = 0
    for _, pid in ipairs(self:workers()) do
      local command = "(cat /proc/%s/task/*/comm | grep -q '^rdk:' && kill -KILL %s)"
      if real.run(command:format(pid, pid)) then killed = killed + 1 end
    end
    return killed > 0 and killed
  end)
end

--- The value of the sample `sediment_mirror_NAME` of a topic's mirror.
function Edge:metric(name, topic)
  local pattern = "\nsediment_mirror_" .. name .. '{[^}]*topic="' .. topic .. '"[^}]*} (%S+)'
  return tonumber(self:get("/metrics"):match(pattern) or "")
end

function Edge:log() return disk.read(self.folder .. "/error.log") end

-- Each request has its own connection, since curl repeats a request if a reused one breaks.
local LOAD = [[
n=0
while [ -e '%s/load' ] && kill -0 $PPID; do
  n=$((n + 1))
  %s -H 'Connection: close' -w '|%%{exitcode} %%{http_code} %%{url}|' \
    "http://nginx/config/k[0-%d]?id=$n.[1-%d]"
  sleep 0.1
done > '%s/responses'
]]

--- Sends bursts of requests until `unload` is called.
function Edge:load(per_key)
  disk.write(self.folder .. "/load", "")
  local script = LOAD:format(self.folder, self:curl(), Edge.KEYS - 1, per_key, self.folder)
  self.client = assert(io.popen(script))
end

function Edge:unload()
  os.remove(self.folder .. "/load")
  if self.client then self.client:close() end
  self.client = nil
end

--- Returns the URIs of the acknowledged requests in order, the failed lookups, and the number of
--- requests whose connection broke. A stopped server's refused connections do not count.
function Edge:responses()
  local acknowledged, failed, broken = {}, {}, 0
  local text = disk.read(self.folder .. "/responses")
  for body, exit, status, uri in text:gmatch "([^|]*)|(%d+) (%d+) http://nginx([^|]*)|" do
    if exit ~= "0" and exit ~= TIMED_OUT then
      broken = broken + (exit == REFUSED and 0 or 1)
    elseif exit == "0" and status == "200" and body:match "^(k%d+):%d+\n$" == uri:match "k%d+" then
      acknowledged[#acknowledged + 1] = uri
    else
      failed[#failed + 1] = ("%s: %s %s"):format(uri, status, body)
    end
  end
  return acknowledged, failed, broken
end

return Edge
