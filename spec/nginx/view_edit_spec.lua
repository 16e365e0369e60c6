-- Deploys edits of views to a real nginx under load. To run it on OpenResty, name that in NGINX.
local disk = require "disk"
local server = require "nginx.server"
local support = require "support"
local system = require "system"

local KEYS, PER_MINUTE = 600, 10

local SCRIPT = [[
local function limit(key, view) return view:get("plans", key.plan).%s * %d end
return { group = "gateway", format = "json", views = {
  limits = { from = "keys", with = { "plans" }, map = limit },
  totals = { from = "limits", sum = function(n, view) view:emit("all", n) end },
} }
]]

local INIT = [[
  init_by_lua_block {
    local sediment = require "resty.sediment"
    local store = assert(sediment.open "%(folder)/store")
    package.loaded.app = {
      store = store, script = assert(sediment.job_script "PATH"),
      limits = assert(store:view "limits"), totals = assert(store:view "totals"),
    }
  }
]]

-- A body repeats its status. The request /read?N reads one key, or the total if N is even.
local SERVER = ([[
  location = /read { content_by_lua_block {
    local app, n = require "app", tonumber(ngx.var.args)
    local function read()
      if n % 2 == 1 then return app.limits:get("k" .. n % KEYS) end
      return app.totals:get "all".sum
    end
    local ok, result = pcall(read)
    ngx.status = not ok and (result.code == "script" and 503 or 500) or result and 200 or 401
    ngx.say(ngx.status, ngx.status == 200 and " " .. result or "")
  } }
  location = /wait { content_by_lua_block {
    local done, _, code = require("app").job:wait(50000)
    ngx.print(done and "done" or code)
  } }
]]):gsub("KEYS", KEYS)

describe("an edit of views in nginx", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx, script, stop_load

  after_each(function()
    if stop_load then stop_load() end
    support.cleanup(function() return nginx and nginx:stop() end)
  end)

  local function await(what, is_there)
    for _ = 1, 3000 do
      if is_there() then return end
      system.sleep(0.01)
    end
    error("timed out before " .. what .. "\n" .. nginx:errors())
  end

  local function await_views(expected)
    await(expected, function() return nginx:get "/wait" == expected end)
  end

  local function deploy(field, minutes, expected)
    disk.write(script, SCRIPT:format(field, minutes))
    nginx:reload()
    await_views(expected)
  end

  -- Returns the set of the responses to the requests that were made during `f`.
  local function responses_during(f)
    local output = nginx.folder .. "/load.out"
    disk.write(output, "")
    stop_load = nginx:load("/read?", 2)
    await("a response", function() return disk.read(output) ~= "" end)
    f()
    local bodies, count, failures = stop_load()
    stop_load = nil
    assert.equal("", failures)
    local set, received = {}, 0
    for body in bodies:gmatch "[^\n]+" do set[body], received = true, received + 1 end
    assert.is_true(count > 0 and received == count, received)
    return set
  end

  local function ok(n) return ("200 %d"):format(n) end

  local function check_only(allowed, responses)
    for _, body in ipairs(allowed) do responses[body] = nil end
    assert.same({}, responses)
  end

  local function nothing() end

  it("gets only 200s if it is correct, and 503s from a typo until its rollback", function()
    script = support.foreign() .. "views.lua"
    disk.write(script, SCRIPT:format("per_minute", 60))
    nginx = server.start {
      workers = 2, http = INIT:gsub("PATH", script), server = SERVER,
      init_worker = 'local app = require "app"; app.job = assert(app.store:job(app.script))',
    }
    assert.same({ 503, 503 }, { nginx:status "/read?1", nginx:status "/read?2" })

    local store = support.open(nginx.folder .. "/store")
    local keys = assert(store:kv("keys", { format = "json" }))
    for n = 0, KEYS - 1 do assert(keys:put("k" .. n, { plan = "basic" })) end
    assert(store:kv("plans", { format = "json" }):put("basic", { per_minute = PER_MINUTE }))
    await_views "done"
    local old, new = 60 * PER_MINUTE, 120 * PER_MINUTE
    assert.same({ [ok(old)] = true, [ok(old * KEYS)] = true }, responses_during(nothing))

    local responses = responses_during(function() deploy("per_minute", 120, "done") end)
    check_only({ ok(old), ok(old * KEYS), ok(new), ok(new * KEYS) }, responses)
    local current = { [ok(new)] = true, [ok(new * KEYS)] = true }
    assert.same(current, responses_during(nothing))

    local limits = assert(store:topic "limits")
    local log_end = limits:latest()
    responses = responses_during(function() deploy("per_minuet", 120, "script") end)
    check_only({ "503", ok(new), ok(new * KEYS) }, responses)
    assert.same({ ["503"] = true }, responses_during(nothing))
    assert.matches("view limits fails on row .*per_minuet", nginx:errors())

    assert(keys:delete "k1")
    await_views "script"
    assert.same({ 401, 503 }, { nginx:status "/read?1", nginx:status "/read?2" })

    responses = responses_during(function() deploy("per_minute", 120, "done") end)
    local total = ok(new * (KEYS - 1))
    check_only({ "503", "401", ok(new), total }, responses)
    assert.same({ ["401"] = true, [ok(new)] = true, [total] = true }, responses_during(nothing))
    assert.equal(log_end + 1, limits:latest()) -- The typo and its rollback have written nothing.
  end)
end)
