-- A child process that the test can signal, and wait for without hanging.
local disk = require "disk"
local system = require "system"

local Process = {}
Process.__index = Process

local POLL_SECONDS, LIMIT_SECONDS = 0.002, 300

-- The final loop keeps the pipe open, so that writing to a dead process raises no SIGPIPE.
local SHELL = [[exec 3<&0 2> /dev/null; cd %s; %s <&3 >> %s.out 2>> %s.err &
echo $! >> %s.meta; wait $!; echo $? >> %s.meta; while read -r _; do :; done]]

function Process.quote(word) return "'" .. tostring(word):gsub("'", "'\\''") .. "'" end

local function create(path)
  disk.write(path, "")
  return assert(io.open(path, "rb"))
end

local started, signaller = 0, nil

--- Starts a shell command, which must be a single program, in `directory`.
function Process.start(directory, command)
  started = started + 1
  local name = "process-" .. started
  local path = directory .. "/" .. name
  local self = setmetatable({ path = path, text = "", numbers = "" }, Process)
  self.out, self.meta = create(path .. ".out"), create(path .. ".meta")
  local shell = SHELL:format(Process.quote(directory), command, name, name, name, name)
  self.pipe = assert(io.popen(shell, "w"))
  assert(self:await(function() return self.pid end), "cannot start " .. command)
  return self
end

function Process:refresh()
  if self.status then return end
  self.numbers = self.numbers .. self.meta:read "*a"
  self.pid = self.numbers:match "^(%d+)\n"
  self.status = tonumber(self.numbers:match "\n(%d+)\n" or "")
  self.text = self.text .. self.out:read "*a"
end

--- The kernel's letter for the state: R is runnable, S is asleep and T is stopped.
function Process:state()
  local file = self.pid and io.open("/proc/" .. self.pid .. "/stat")
  if not file then return nil end
  local stat = file:read "*a"
  file:close()
  return stat and stat:match ".*%) (%a)"
end

--- Returns the first true result of `ready`, or nil if the process exits or is blocked. Only time
--- spent asleep counts toward `patience`, so a starved process does not look blocked.
function Process:await(ready, patience)
  local delay, asleep, began = 0.00005, 0, system.monotime()
  while asleep < (patience or math.huge) and system.monotime() - began < LIMIT_SECONDS do
    self:refresh()
    local result = ready()
    if result or self.status then return result end
    system.sleep(delay)
    delay = math.min(delay * 1.3, POLL_SECONDS)
    if delay == POLL_SECONDS and self:state() == "S" then asleep = asleep + delay end
  end
end

function Process:read_line(patience)
  local last = self:await(function() return self.text:find("\n", 1, true) end, patience)
  if not last then return nil end
  local line = self.text:sub(1, last - 1)
  self.text = self.text:sub(last + 1)
  return line
end

function Process:wait(patience) return self:await(function() return self.status end, patience) end

function Process:write(text)
  assert(self.pipe:write(text))
  assert(self.pipe:flush())
end

function Process:errors() return disk.read(self.path .. ".err") end

--- A shell that is already running delivers the signal within microseconds.
function Process:signal(name)
  self:refresh()
  if self.status then return end
  signaller = signaller or assert(io.popen("exec sh 2> /dev/null", "w"))
  signaller:write(("kill -%s %s\n"):format(name, self.pid))
  signaller:flush()
end

--- Kills the process if it is still running.
function Process:close()
  if io.type(self.pipe) ~= "file" then return end
  self:signal "KILL"
  self:wait()
  self.pipe:close()
  self.out:close()
  self.meta:close()
end

return Process
