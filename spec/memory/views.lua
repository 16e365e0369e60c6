-- For `memory --views`: fails each allocation inside csrc/lua/view, in a first build, in changes
-- and in a rebuild. No row may fail for that, and the next job must store the usual bytes.
local compiler = rawget(_G, "jit")
if compiler then compiler.off() end -- See history.lua.

local core = require "sediment.core"

local watched -- calls a function, whose allocations can fail
local function watch(f)
  return function(...) return watched(f, ...) end
end

for _, class in ipairs { "ledger", "writes" } do
  local methods = debug.getregistry()["sediment.view." .. class].__index
  for name, method in pairs(methods) do methods[name] = watch(method) end
end
local new_ledger = watch(core.view_ledger)
function core.view_ledger(...)
  local ledger, closures = new_ledger(...)
  for name, closure in pairs(closures) do closures[name] = watch(closure) end
  local new_readers = closures.new_readers
  function closures.new_readers(...)
    local step, look_up = new_readers(...)
    return watch(step), watch(look_up)
  end
  return ledger, closures
end
for _, name in ipairs { "view_writes", "view_read", "view_scan" } do
  core[name] = watch(core[name])
end

local sediment = require "sediment"

local log
require("sediment.scheduler").blocking.host.log = function(line) log = log .. line .. "\n" end
require("sediment.scheduler.service").blocked_ms = 0

local LONG = ("x"):rep(300) -- It makes a buffer grow in the middle of a fact.

local function call(f, ...) return true, f(...) end

local function script(kind, version, try)
  local function f(row, view)
    local _, joined = try(view.get, view, "rows", "a")
    local n, rate = row.n, joined.n
    assert(rate == 1 or rate == 2, "no rate")
    assert(n > 0, "a bad row")
    if kind == "map" then return { n * rate, version } end
    for i = 1, n do try(view.emit, view, i, i == 2 and LONG or "\0", rate * version) end
  end
  local views = { v = { from = "rows", with = { "rows" }, on_error = "skip", [kind] = f } }
  views.v.fields = version == 1 and { "n" } or nil
  return { group = "g", format = "json", schema = "v" .. version, views = views }
end

local function drain(store, declared)
  local job = assert(store:job(declared))
  local done, message = job:wait()
  local state = job:stats().state
  job:close()
  assert(done or message:find "not enough memory" or message:find "out of memory", message)
  assert(done or state == "retrying", message)
  return done
end

local function history(path, kind, try)
  local store, lines = assert(sediment.open(path, { background = false })), {}
  local rows = assert(store:kv "rows")
  local function step(version)
    local declared = script(kind, version, try)
    assert(drain(store, declared) or drain(store, declared))
    for _, name in ipairs { "v", "v.memo" } do
      for key, value in assert(store:kv(name)):range() do
        if key ~= "t" and key ~= "v" then lines[#lines + 1] = key .. "=" .. value end
      end
    end
  end
  log = ""
  assert(rows:put("a", '{"n":1}') and rows:put("b", '{"n":9,"x":0}'))
  assert(rows:put("bad", '{"n":0}'))
  step(1)
  assert(rows:put("a", '{"n":2}') and rows:delete "b")
  step(1)
  step(2)
  assert(store:close())
  for failure in log:gmatch "lacks [^\n]*" do assert(failure:find "a bad row", failure) end
  assert(not log:find "fails on", log)
  return table.concat(lines, "\n")
end

-- `arm(n)` deletes the store and chooses the allocation. It returns whether the last was reached.
return function(path, every, is_lua, arm, call_watched)
  watched = call_watched
  -- A function can catch the interpreter's lack of memory anywhere, but not the ledger's.
  local try = is_lua and call or pcall
  for first, kind in ipairs { "map", "sum", "index", "collect" } do
    local expected, n = history(path, kind, try), first % every + 1
    repeat
      arm(n)
      assert(history(path, kind, try) == expected, "wrong bytes in a view of the kind " .. kind)
      n = n + every
    until not arm(0)
  end
end
