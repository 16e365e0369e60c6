-- An nginx that makes every call of resty.sediment in every phase (nginx/phases.lua), on the store at `path`, and has ended: the server,
-- and an iterator over phase, call, and what it raised.
local disk = require "disk"
local server = require "nginx.server"

local phase_server = {}

--- The pattern of the error that "PHASE CALL" raises, if it does.
function phase_server.reason(where)
  local is_window = where:find " window$" and not where:find "^init "
  return is_window and "window: call it on the store that init gets" or ": not in "
end

function phase_server.run(path)
  local nginx = server.start {
    workers = 1,
    http = ([[
      init_by_lua_block { phases = require "nginx.phases"; phases.begin "%s"; phases.try() }
      exit_worker_by_lua_block { phases.try() phases.write "%%(folder)/outcomes" }
      upstream none { server 0.0.0.1; balancer_by_lua_block { phases.try() } }
    ]]):format(path),
    init_worker = "phases.try() ngx.timer.at(0, phases.try)",
    server = [[
      location /try {
        set_by_lua_block $ignored { phases.try() }
        rewrite_by_lua_block { phases.try() }
        access_by_lua_block { phases.try() }
        content_by_lua_block { phases.try() ngx.say "tried" }
        header_filter_by_lua_block { phases.try() }
        body_filter_by_lua_block { phases.try() }
        log_by_lua_block { phases.try() }
      }
      location /balance { proxy_pass http://none; }
    ]],
  }
  local tried = nginx:get "/try"
  nginx:status "/balance"
  nginx:stop()
  assert(tried == "tried\n", tried)
  return nginx, disk.read(nginx.folder .. "/outcomes"):gmatch "([^\t\n]+)\t([^\t]+)\t([^\n]*)\n"
end

return phase_server
