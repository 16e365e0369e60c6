-- What the phases of nginx allow. A call that takes time may yield in some, may block in those where no request waits for the worker, and
-- may do neither in the rest, where it is refused.
local get_phase, isyieldable = ngx.get_phase, require("sediment.core").isyieldable

local phase = {}

-- Where ngx.sleep works.
local YIELDS = {
  rewrite = true, server_rewrite = true, access = true, content = true, timer = true, preread = true,
  ssl_cert = true, ssl_session_fetch = true, ssl_client_hello = true,
  precontent = true, proxy_ssl_cert = true, proxy_ssl_verify = true,
}
-- Before the first request, and after the last.
local BLOCKS = { init_worker = true, exit_worker = true }

local NAMES = {
  timer = "a timer", ssl_cert = "ssl_certificate_by_lua*", ssl_session_fetch = "ssl_session_fetch_by_lua*",
  ssl_session_store = "ssl_session_store_by_lua*", ssl_client_hello = "ssl_client_hello_by_lua*",
  proxy_ssl_cert = "proxy_ssl_certificate_by_lua*",
}

local function name_of(now) return NAMES[now] or now .. "_by_lua*" end

function phase.can_yield() return YIELDS[get_phase()] == true end

function phase.can_block() return BLOCKS[get_phase()] == true end

local WAIT = "%s: not in %s: it would block the worker, and this phase cannot yield; %s"
local WORK = "%s: not in %s: it would block the worker; do it in init_worker_by_lua* or exit_worker_by_lua*, or in " ..
  "ngx.run_worker_thread with the plain module"

-- "yield" or "block", or nil and why neither is allowed; `instead`: what to do there, if not that in a timer. Below a C function, such as
-- `require`, no phase can yield. The resty command runs its script in a timer, but has no requests.
function phase.mode(call, cost, instead)
  if cost == "wait" and phase.can_yield() then return isyieldable() and "yield" or "block" end
  if phase.can_block() or cost == "work" and rawget(ngx.config, "is_console") then return "block" end
  return nil, call and (cost == "wait" and WAIT or WORK):format(call, name_of(get_phase()), instead or "do it in a timer (ngx.timer.at)")
end

-- For what needs the store: in the master it is not opened.
function phase.before_fork(call)
  if get_phase() ~= "init" then return nil end
  return call .. ": not in init_by_lua*: a store is opened in each worker, after the fork; do it in init_worker_by_lua* or later"
end

return phase
