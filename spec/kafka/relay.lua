-- A link to a one-node cluster on loopback that throttles, stalls, cuts and counts (relay.py).
-- It rewrites the broker's advertised port, so a client of `link.path` uses no other way.
local core = require "sediment.core"

---@class spec.relay
---@field path string for sediment.open
---@field servers string for other clients
---@field private pipe? file*
---@field private file string
---@field private serial integer
local Relay = {}
Relay.__index = Relay

local relay = {
  MBIT = 125000, -- bytes per second
  PRODUCE = 0, FETCH = 1, LIST_OFFSETS = 2, METADATA = 3, -- API keys
  OFFSET_COMMIT = 8, CREATE_TOPICS = 19, DELETE_TOPICS = 20, DELETE_RECORDS = 21,
  ALTER_CONFIGS = 33, CREATE_PARTITIONS = 37,
  ADD_OFFSETS_TO_TXN = 25, END_TXN = 26,
}

local PROGRAM = debug.getinfo(1, "S").source:match "^@(.*)%.lua$" .. ".py"
local PATIENCE_MS = 60000

local started = {}

-- Returns the relay's reply, once the command has taken effect.
local function command(self, name, value)
  self.serial = self.serial + 1
  assert(self.pipe:write(("%d %s %d\n"):format(self.serial, name, value)))
  self.pipe:flush()
  local until_ms = core.monotonic_ms() + PATIENCE_MS
  repeat
    local file = assert(io.open(self.file))
    local serial, rest = file:read "*a":match "^(%d+) (.*)"
    file:close()
    if tonumber(serial) == self.serial then return rest end
    core.sleep_ms(2)
  until core.monotonic_ms() > until_ms
  error "the relay does not respond"
end

---@param servers? string "127.0.0.1:PORT"; by default the broker of the running spec
---@return spec.relay
function relay.start(servers)
  local port = (servers or os.getenv "SEDIMENT_CLUSTER" or ""):match "^127%.0%.0%.1:(%d+)$"
  assert(port, "the relay needs one broker on 127.0.0.1")
  local self = setmetatable({ file = os.tmpname(), serial = 0 }, Relay)
  self.pipe = assert(io.popen(("exec python3 '%s' %s '%s'"):format(PROGRAM, port, self.file), "w"))
  started[#started + 1] = self
  self.servers = "127.0.0.1:" .. command(self, "rate", 0):match "%d+"
  self.path = "kafka://" .. self.servers
  return self
end

--- Limits each direction, for all connections together.
---@param bytes_per_second? integer nil removes the limit
function Relay:throttle(bytes_per_second) command(self, "rate", bytes_per_second or 0) end

--- Holds all bytes back, but keeps and accepts connections.
function Relay:stall() command(self, "stall", 1) end

--- Closes all connections, and each new one.
function Relay:cut() command(self, "cut", 1) end

--- Closes a connection instead of forwarding a request of this kind.
---@param api_key integer such as relay.END_TXN
---@param times? integer by default without end
function Relay:cut_at(api_key, times)
  command(self, "cuts_left", times or -1)
  command(self, "cut_at", api_key)
end

--- Closes a connection instead of forwarding the next response of this kind.
---@param api_key integer
function Relay:lose_at(api_key) command(self, "lose_at", api_key) end

--- Rewords so many rejections of too many replicas, as if all brokers were fenced.
---@param times integer -1 for all
function Relay:fence(times) command(self, "fences", times) end

--- Forwards each request of this kind 100 ms late.
---@param api_key integer
function Relay:delay_at(api_key) command(self, "delay_at", api_key) end

--- Ends `stall`, `cut` and `cut_at`. The rate is unchanged.
function Relay:restore()
  command(self, "cut_at", -1)
  command(self, "stall", 0)
  command(self, "cut", 0)
end

--- Returns the bytes to and from the broker so far, and the number of requests by API key.
---@return { up: integer, down: integer, requests: table<integer, integer> }
function Relay:counts()
  local up, down, rest = command(self, "count", 0):match "^%d+ (%d+) (%d+)(.*)"
  local requests = setmetatable({}, { __index = function() return 0 end })
  for key, count in rest:gmatch "(%d+)=(%d+)" do requests[tonumber(key)] = tonumber(count) end
  return { up = tonumber(up), down = tonumber(down), requests = requests }
end

--- May be called again.
function Relay:close()
  if not self.pipe then return end
  -- Child processes may have inherited the pipe, so closing it is not enough.
  self.pipe:write "0 quit 0\n"
  self.pipe:close()
  self.pipe = nil
  os.remove(self.file)
end

--- For after_each.
function relay.close_all()
  for _, each in ipairs(started) do each:close() end
  started = {}
end

return relay
