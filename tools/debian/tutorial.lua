-- Follows the tutorial in the current directory, as a user of the packages would: with the system's
-- command, interpreter and nginx, and no module path. Fails if a command prints something else.
--     lua5.4 tutorial.lua tutorial.md [--until-nginx]
local NGINX = [[
include /etc/nginx/modules-enabled/*.conf;
user root;
worker_processes 2;
pid nginx.pid;
error_log nginx.log;
events {}
http {
  access_log off;
  %s
}
]]

local function read(path)
  local file = assert(io.open(path))
  return file:read "a", file:close()
end

local function write(path, text) assert(assert(io.open(path, "w")):write(text):close()) end

local directory = assert(os.getenv "PWD")
local prelude, sessions = "set -e\n", 0

-- A Unix socket cannot collide with another program's port.
local function start_nginx(http)
  http = http:gsub("/path/to", directory)
  http = http:gsub("127%.0%.0%.1:8080", "unix:" .. directory .. "/socket")
  write("nginx.conf", NGINX:format(http))
  assert(os.execute 'ln -s /usr/lib/nginx/modules . && /usr/sbin/nginx -p "$PWD" -c nginx.conf')
  prelude = prelude .. 'curl() { command curl --unix-socket socket "$@"; }\n'
end

local function run_session(block)
  local script = prelude
  local shown = block:gsub("\n%$ ([^\n]+)", function(command)
    script = script .. command .. "\n"
    if command:find "^export" then prelude = prelude .. command .. "\n" end
    return ""
  end):sub(2)
  local shell = assert(io.popen(script))
  local printed = shell:read "a"
  assert(shell:close() and printed == shown,
    ("%s\nprinted:\n%s\nexpected:\n%s"):format(script, printed, shown))
  sessions = sessions + 1
end

write("nginx.log", "")
for kind, block in read(arg[1]):gmatch "```(%l+)(\n.-)```" do
  if kind == "lua" then write(block:match "%-%- (%S+)", block) end
  if kind == "nginx" and arg[2] == "--until-nginx" then break end
  if kind == "nginx" then start_nginx(block) end
  if kind == "console" then run_session(block) end
end
assert(sessions > 0 and read "nginx.log" == "", read "nginx.log")
print(sessions .. " shell sessions of the tutorial printed what it shows")
