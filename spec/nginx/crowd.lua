-- Runs in a worker: many coroutines wait at once, until `release` is called.
-- Returns the number of timers that ran meanwhile and the number of waits that succeeded.
return function(count, wait, release)
  local threads, timers, succeeded = {}, 0, 0
  for i = 1, count do threads[i] = ngx.thread.spawn(wait, i) end
  for _ = 1, 300 do
    ngx.sleep(0.001)
    timers = math.max(timers, ngx.timer.running_count())
  end
  release()
  for _, thread in ipairs(threads) do
    local ok, result = ngx.thread.wait(thread)
    if ok and result then succeeded = succeeded + 1 end
  end
  return ("%d timers, %d succeeded"):format(timers, succeeded)
end
