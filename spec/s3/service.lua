-- Tiered stores on service.py, which imitates what S3 services do differently.
local cjson = require "cjson"
local disk = require "disk"
local fixture = require "tiering.fixture"
local scripts = require "scripts"
local support = require "support"

local service = { KEY = "key@example:1", SECRET = "made/up+secret" }

local directory, process, port
local count = 0

--- Sets the quirks, and forgets the requests so far.
---   users               key id -> { secret, token }
---   checksums           "rejected" or "omitted"
---   versioning          the bucket's status; every response then has a version id
---   region, clock_offset, virtual_hosts_only, limits_writes, ignores_md5, opaque_etags
---   fault               for requests that match the regular expression `on`, at most `times`
---                       times: `status`, `code`, `message` and `headers`; `corrupt`; or `stall`,
---                       which is "before" or "during" the response
function service.set(quirks)
  quirks.users = quirks.users or { [service.KEY] = { secret = service.SECRET } }
  count = count + 1
  if quirks.fault then quirks.fault.id = count end
  disk.write(directory .. "/quirks.new", cjson.encode(quirks))
  assert(os.rename(directory .. "/quirks.new", directory .. "/quirks.json"))
  disk.write(directory .. "/requests", "")
end

--- The times in seconds of the requests whose "METHOD host/path status" matches.
function service.requests(pattern)
  local times = {}
  for time, line in disk.read(directory .. "/requests"):gmatch "(%S+) ([^\n]*)\n" do
    if line:find(pattern) then times[#times + 1] = tonumber(time) end
  end
  return times
end

function service.endpoint(host) return ("http://%s:%s"):format(host or "127.0.0.1", port) end

--- Options are named without "remote.storage."; false leaves one out.
function service.options(given)
  local all = { ["s3.endpoint"] = service.endpoint(), ["s3.access.key.id"] = service.KEY,
    ["s3.secret.access.key"] = service.SECRET }
  for name, value in pairs(given or {}) do all[name] = value end
  local options = {}
  for name, value in pairs(all) do options["remote.storage." .. name] = value or nil end
  return options
end

--- A fixture with one closed segment, and a prefix that needs encoding.
function service.store(options, config)
  count = count + 1
  local f = setmetatable({ path = support.path() }, fixture)
  support.damaged()
  options = service.options(options)
  options["remote.storage.url"] = "s3://bucket/a+b c=é/" .. count
  f.store = support.open(f.path, { options = options })
  f.topic = assert(f.store:topic("t", { remote_storage_enable = true, retention_ms = -1,
    local_retention_bytes = config and config.local_retention_bytes or 0 }))
  return f:fill(1)
end

--- Runs the command on a store with no other AWS_* variables than these. Returns its output.
function service.command(f, variables, ...)
  local words = { "env -i", 'PATH="$PATH"', 'LD_LIBRARY_PATH="$LD_LIBRARY_PATH"',
    "HOME=" .. scripts.quote(f.path:match ".*/") }
  for name, value in pairs(variables) do words[#words + 1] = scripts.quote(name .. "=" .. value) end
  words[#words + 1] = "sh -c " .. scripts.quote(scripts.sediment_command(f.path, ...))
  return scripts.shell(table.concat(words, " ") .. ' 2>&1; echo "status $?"')
end

--- Variables that reach the service, with additions.
function service.variables(more)
  local all = { AWS_ENDPOINT_URL = service.endpoint(), AWS_ACCESS_KEY_ID = service.KEY,
    AWS_SECRET_ACCESS_KEY = service.SECRET }
  for name, value in pairs(more or {}) do all[name] = value end
  return all
end

function service.start()
  directory = scripts.directory()
  process = assert(io.popen("exec python3 spec/s3/service.py " .. scripts.quote(directory), "w"))
  fixture.eventually(function() return disk.exists(directory .. "/port") end)
  port = disk.read(directory .. "/port")
end

function service.stop()
  process:close()
  scripts.remove(directory)
end

if not disk.exists "build/libsediment-s3.so" then
  service.missing = "needs libcurl 7.88, libcrypto and Expat"
elseif disk.run "command -v python3 > /dev/null" ~= 0 then
  service.missing = "needs python3"
end

return service
