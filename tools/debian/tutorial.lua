-- Follows the tutorial below the current directory, with the command, interpreter and modules that
-- the environment has. Fails if a command prints something else than the page shows.
--     lua5.4 tutorial.lua tutorial.md [--until-nginx | NGINX FIRST_LINES_OF_ITS_CONF]
-- Under root, the reader is an ordinary user with a private home, and nginx's workers are another.
-- Both must be able to reach the current directory and the modules.
local NGINX = [[
%s
%s
worker_processes 2;
pid nginx.pid;
error_log nginx.log;
events {}
http {
  access_log off;
  client_body_temp_path body;
  proxy_temp_path proxy;
  fastcgi_temp_path fastcgi;
  uwsgi_temp_path uwsgi;
  scgi_temp_path scgi;
  include shortener.conf;
}
]]

-- Stops nginx when its input ends, which is also when this program is killed.
local STOP = [[
trap '' INT TERM HUP; pid=$(cat nginx.pid); cat > /dev/null; kill "$pid"
while [ -e nginx.pid ] && kill -0 "$pid" 2> /dev/null; do sleep 0.05; done
]]

local READER = "setpriv --reuid 61001 --regid 61001 "

local function read(path)
  local file = assert(io.open(path))
  local text = file:read "*a"
  file:close()
  return text
end

local function write(path, text)
  local file = assert(io.open(path, "w"))
  assert(file:write(text))
  assert(file:close())
end

local function quote(text) return "'" .. text:gsub("'", "'\\''") .. "'" end

-- Returns what a command prints, or nil if it fails. Its stderr is in the file `errors`.
local function try(command)
  local shell = assert(io.popen(("(%s\n) 2> errors && echo ok"):format(command)))
  local printed = shell:read "*a"
  shell:close()
  return printed:match "^(.*)ok\n$"
end

local function run(command) return try(command) or error(command .. "\n" .. read "errors") end

local directory = run "pwd":sub(1, -2)
local privileged = run "id -u" == "0\n" and try(READER .. "--clear-groups true")
local worker = run(privileged and "id -un www-data || id -un nobody" or "id -un"):sub(1, -2)
local group = run(privileged and "id -gn " .. worker or "id -gn"):sub(1, -2)
local groups, joined, stopper = "--clear-groups", nil, nil

-- A Unix socket cannot collide with another program's port.
local prelude = ('cd %s/home; umask 077; curl() { command curl --unix-socket ../socket "$@"; }\n')
  :format(quote(directory))

local function localize(text)
  return (text:gsub("/var/lib", directory .. "/lib"):gsub("www%-data", group)
    :gsub("listen [%d.:]+", "listen unix:" .. directory .. "/socket"))
end

local function start_nginx()
  local user = run "id -u" == "0\n" and ("user %s %s;"):format(worker, group) or ""
  write("nginx.conf", NGINX:format(arg[3] or "include /etc/nginx/modules-enabled/*.conf;", user))
  run('mkdir logs; ln -s /usr/lib/nginx/modules .; unset NGINX; '
    .. quote(arg[2] or "/usr/sbin/nginx") .. ' -p "$PWD" -c nginx.conf > /dev/null')
  stopper = assert(io.popen(STOP, "w"))
end

-- Returns what a line of the page prints. Those that would change this machine are imitated.
local function perform(line)
  local command = localize(line)
  if line:find "^export " or line:find "^%w+%(%)" then
    prelude = prelude .. command .. "\n"
  elseif line:find "^sudo usermod %-aG %S+ $USER$" then
    joined = command:match "%-aG (%S+)"
  elseif line:find "^newgrp " then
    assert(command == "newgrp " .. tostring(joined), "the reader is not in that group")
    groups = "--groups " .. joined
  elseif line:find "^sudo service nginx restart" then
    start_nginx()
  else
    local as_root = command:match "^sudo (.*)"
    local user = privileged and not as_root and READER .. groups or ""
    local printed = run(user .. " sh -ec " .. quote(prelude .. (as_root or command)))
    assert(not read "errors":find "warning", read "errors")
    return printed
  end
  return ""
end

run "chmod 755 . && mkdir -m 755 lib && mkdir -m 700 home && : > nginx.log"
if privileged then run "chown 61001:61001 home" end

local page, commands = read(arg[1]), 0
if arg[2] == "--until-nginx" then page = assert(page:match "^(.-)\n## [^\n]*nginx") end
for kind, block in page:gmatch "```(%l+)(\n.-)\n```" do
  if kind == "lua" then perform(("printf %%s %s > %s"):format(quote(block), block:match "%S+%.lua"))
  elseif kind == "nginx" then write("shortener.conf", localize(block))
  else
    for line, shown in (block:gsub("\n%$ ", "\n\1") .. "\n"):gmatch "\1([^\n]+)\n([^\1]*)" do
      local printed = perform(line)
      assert(printed == shown, ("%s\nprinted:\n%s\nexpected:\n%s\nnginx has logged:\n%s")
        :format(line, printed, shown, read "nginx.log"))
      commands = commands + 1
    end
  end
end
if stopper then stopper:close() end
assert(commands > 0 and read "nginx.log" == "", read "nginx.log")
print(commands .. " commands of the tutorial printed what it shows")
