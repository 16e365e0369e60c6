-- The event loop and the store that scenarios.lua was started with, and helpers for its scenarios.
local sediment = require "sediment"

local loop, path = require("loops")[arg[1]](), arg[2]
local host = { loop = loop, path = path, is_cluster = path:find "^kafka://" }

function host.equal(expected, found)
  if expected ~= found then error(("%s is not %s"):format(tostring(found), expected), 2) end
end

-- Returns a function that waits for the results of `f`, which runs in another coroutine.
function host.start(f)
  local results
  loop.spawn(function() results = { f() } end)
  loop.sleep(10)
  return function()
    while not results do loop.sleep(1) end
    return (rawget(table, "unpack") or unpack)(results, 1, 3)
  end, function() return results ~= nil end
end

function host.eventually(f)
  while not f() do loop.sleep(1) end
end

function host.elsewhere(code)
  local program = ('local s = require("sediment").open(%q) local t = s:topic(%q) %s s:close()')
    :format(path, host.name, code)
  local pipe = assert(io.popen(arg[-1] .. " -", "w"))
  assert(pipe:write(program) and pipe:close())
end

function host.open(options)
  options = options or {}
  options.scheduler = loop.scheduler
  return assert(sediment.open(path, options))
end

return host
