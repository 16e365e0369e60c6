-- The event loops that the scenarios run on: each has the option `scheduler`, and spawn, sleep and
-- run. `run` returns once nothing is left to do, so a leftover timer or watcher hangs the test.
local loops = {}

--- Returns luv, or nil. Busted unloads modules after each file, and loading luv a second time frees
--- the loop that is still in use, so specs that share a process load it here.
function loops.load_luv()
  local kept = debug.getregistry()
  kept.spec_luv = kept.spec_luv or select(2, pcall(require, "luv"))
  package.loaded.luv = type(kept.spec_luv) == "table" and kept.spec_luv or nil
  return package.loaded.luv
end

function loops.luv()
  local uv = require "luv"
  local function resume(thread) assert(coroutine.resume(thread)) end
  local function later(ms, thread)
    local timer = uv.new_timer()
    uv.update_time()
    timer:start(ms, 0, function()
      timer:close()
      resume(thread)
    end)
  end
  return {
    scheduler = "luv",
    spawn = function(f) later(0, coroutine.create(f)) end,
    sleep = function(ms) coroutine.yield(later(ms, (coroutine.running()))) end,
    run = function() uv.run() end,
  }
end

-- Only the required functions, and a spawn that starts its function at once.
function loops.object()
  local uv, loop = require "luv", loops.luv()
  loop.scheduler = {
    spawn = function(f) assert(coroutine.resume(coroutine.create(f))) end,
    wait = function(fd, timeout_ms)
      local thread, poll, timer = coroutine.running(), uv.new_poll(fd), uv.new_timer()
      local function resume()
        poll:close()
        timer:close()
        assert(coroutine.resume(thread))
      end
      poll:start("r", resume)
      timer:start(timeout_ms, 0, resume)
      coroutine.yield()
    end,
  }
  return loop
end

-- For interpreters without a library for an event loop. Every wait ends after a millisecond.
function loops.polling()
  local ready = {}
  local function spawn(f) table.insert(ready, coroutine.create(f)) end
  return {
    scheduler = { spawn = spawn, wait = function() coroutine.yield() end },
    spawn = spawn,
    run = function()
      while ready[1] do
        local thread = table.remove(ready, 1)
        assert(coroutine.resume(thread))
        if coroutine.status(thread) == "suspended" then table.insert(ready, thread) end
        require("sediment.core").sleep_ms(1)
      end
    end,
  }
end

function loops.cqueues()
  local cqueues = require "cqueues"
  local controller = cqueues.new()
  return {
    scheduler = "cqueues",
    spawn = function(f) controller:wrap(f) end,
    sleep = function(ms) cqueues.sleep(ms / 1000) end,
    run = function() assert(controller:loop()) end,
  }
end

-- The scheduler of docs/hosts.md. `run` waits only for the fibers of `spawn`.
function loops.tarantool()
  local fiber, socket, fibers = require "fiber", require "socket", {}
  return {
    scheduler = {
      wait = function(fd, timeout_ms) socket.iowait(fd, "R", timeout_ms / 1000) end,
      spawn = fiber.new, mode = function() return "yield" end, pause = fiber.yield,
    },
    spawn = function(f)
      fibers[#fibers + 1] = fiber.new(f)
      fibers[#fibers]:set_joinable(true)
    end,
    sleep = function(ms) fiber.sleep(ms / 1000) end,
    run = function()
      while fibers[1] do assert(table.remove(fibers, 1):join()) end
    end,
  }
end

return loops
