-- How far a command is, on stderr: on a terminal one line that is written again and again, otherwise a line now and then.
local core = require "sediment.core"
local output = require "sediment.command.terminal.output"
local text = require "sediment.command.terminal.text"

local Progress = {}
Progress.__index = Progress

local STDERR = io.stderr                   -- A script may replace io.stderr.
local DRAW_MS, SAY_MS = 100, 10 * 1000    -- at most so often: on a terminal; elsewhere
local RATE_MS = 2000                      -- a rate is taken over this, up to twice this
local BAR_MIN, BAR_MAX = 5, 20

local function columns()
  local pipe = io.popen "stty size <&2 2> /dev/null"
  local size = pipe and pipe:read "*l"
  if pipe then pipe:close() end
  local width = tonumber(size and size:match "^%d+ (%d+)$") or 0
  return width > 0 and width or 80
end

--- Begins. `lag()` tells how many offsets are ahead; `quiet`: nothing is written.
function Progress.new(name, lag, quiet)
  local terminal = not quiet and core.is_terminal(STDERR)
  local now = core.monotonic_ms()
  local self = {
    name = name, lag = lag, quiet = quiet, terminal = terminal, width = terminal and columns(), drawn = false,
    records = 0, bytes = 0, began = now, due = terminal and now or now + SAY_MS,
    behind = lag() or 0,                                    -- how many offsets were ahead when it began
    mark = { at = now, records = 0, bytes = 0 },            -- what the rate is taken from: the older of two moments, RATE_MS apart
    next_mark = { at = now, records = 0, bytes = 0 },
  }
  return setmetatable(self, Progress)
end

-- ------------------------------------------------------------------------------------------------------------------------- what it says

local function amounts(records, bytes, ms)
  local seconds = math.max(ms, 1) / 1000
  return ("%s/s, %.1f MB/s"):format(text.grouped(records / seconds), bytes / seconds / 1e6)
end

-- By the last seconds.
local function rate(self, now)
  if now - self.next_mark.at >= RATE_MS then
    self.mark, self.next_mark = self.next_mark, { at = now, records = self.records, bytes = self.bytes }
  end
  return amounts(self.records - self.mark.records, self.bytes - self.mark.bytes, now - self.mark.at)
end

-- As long as there is room for it.
local function bar(done, room)
  local percent = ("%3.0f%% "):format(math.floor(done * 100))
  local size = math.min(BAR_MAX, room - #percent - #"[] ")
  if size < BAR_MIN then return percent end
  local filled = math.floor(done * size)
  return ("%s[%s%s] "):format(percent, ("="):rep(filled), (" "):rep(size - filled))
end

local function build_line(self, now, name, done, total)
  if not done then return ("view %s, checking its keys"):format(name) end
  if not self.build or self.build.name ~= name or done < self.build.done then
    self.build = { name = name, done = done, at = now }
  end
  local said = ("view %s, %s of %s"):format(name, text.grouped(done), text.count(total, "row"))
  local seconds, passed = (now - self.build.at) / 1000, done - self.build.done
  if done < total and passed > 0 and seconds >= 1 then
    said = said .. ", " .. text.duration(seconds * (total - done) / passed) .. " left"
  end
  if not self.terminal then return said end
  return bar(done / math.max(total, 1), self.width - 1 - #said) .. said
end

-- Without the bar where nothing tells how long it is: of what is followed, at its end.
local function line(self, now)
  if self.views and self.views.busy_view then return build_line(self, now, self.views:progress()) end
  local ahead = self.lag() or 0
  local passed = self.behind - ahead
  local said = ("%s, %s, lag %s"):format(text.count(self.records, "record"), rate(self, now), text.grouped(ahead))
  local seconds = (now - self.began) / 1000
  if ahead > 0 and passed > 0 and seconds >= 1 then said = said .. ", " .. text.duration(seconds * ahead / passed) .. " left" end
  if not self.terminal or self.behind == 0 then return said end
  return bar(math.max(0, math.min(1, passed / self.behind)), self.width - 1 - #said) .. said
end

-- ----------------------------------------------------------------------------------------------------------------------------- writing

--- Takes the line away, for what others write to the terminal.
function Progress:erase()
  if self.drawn then output.redraw "" end
  self.drawn = false
end

local function show(self, now)
  if self.terminal then output.redraw(line(self, now):sub(1, self.width - 1))
  else text.complain(self.name, line(self, now)) end
  local rest_ms = 10 * (core.monotonic_ms() - now) -- A distant cluster is slow to report the lag.
  self.drawn, self.due = self.terminal, now + math.max(rest_ms, self.terminal and DRAW_MS or SAY_MS)
end

--- Whenever something was done; writes when it is time. Also calls the field `on_tick`.
function Progress:tick()
  if self.on_tick then self.on_tick() end
  if self.quiet then return end
  local now = core.monotonic_ms()
  if now >= self.due then show(self, now) end
end

--- Many records were handled.
function Progress:add_many(records, bytes)
  self.records, self.bytes = self.records + records, self.bytes + bytes
  self:tick()
end

--- The last line: how much, how fast, and what else there is to say.
function Progress:finish(rest)
  if self.quiet then return end
  self:erase()
  local ms = core.monotonic_ms() - self.began
  local fast = ms >= 100 and (" (%s)"):format(amounts(self.records, self.bytes, ms)) or ""
  local amount = text.count(self.records, "record")
  local row_count = self.views and self.views.visited_row_count or 0
  if row_count > 0 then amount, fast = text.count(row_count, "row") .. " and " .. amount, "" end
  text.complain(self.name, ("%s in %.1f s%s%s"):format(amount, ms / 1000, fast, rest or ""))
end

return Progress
