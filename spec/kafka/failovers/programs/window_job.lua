-- An exactly-once job that counts each key, in total and by window: EVENTS TOTALS OPEN CLOSED
local events_name, totals_name, open_name, closed_name = ...

local WINDOW_MS = 2000
local totals, window

local function count(n) return (n or 0) + 1 end

return {
  topics = { events_name }, exactly_once = true, checkpoint = false,
  init = function(_, store)
    local closed = assert(store:topic(closed_name))
    local function emit(key, time, value)
      assert(closed:append(("%s@%.0f"):format(key, time - time % WINDOW_MS), value))
    end
    totals = assert(store:kv(totals_name))
    window = assert(store:window(open_name, {
      size_ms = WINDOW_MS, grace_ms = 1000, idle_ms = 500,
      on_close = function(key, n, start) emit(key, start, ("%d"):format(n)) end,
      on_late = function(record, key) emit(key, record.timestamp, "late") end,
    }))
  end,
  on_record = function(record)
    assert(totals:incr(record.key, 1, { init = 0 }))
    window:add(record.key, record, count)
  end,
}
