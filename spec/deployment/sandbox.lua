-- Runs Lua programs as deployments do: as other users, in namespaces, and next to each other.
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

local sandbox = {}
sandbox.__index = sandbox

local PRELUDE = [[
sediment, now = require "sediment", 1700000000000
function open(options)
  options = options or {}
  options.background, options.clock = options.background or false, function() return now end
  return sediment.open("store", options)
end
function values(topic)
  local list = {}
  for _, _, value in topic:records() do list[#list + 1] = value end
  return table.concat(list, " ")
end
]]

-- Creates a working directory with its own copy of the library, which every user can read.
function sandbox.new()
  local path = support.path()
  local self = setmetatable({ path = path, directory = path:gsub("/store$", "") }, sandbox)
  local root = scripts.quote(scripts.root)
  local build = rawget(_G, "jit") and "luajit" or _VERSION:match "%d%.%d"
  self:sh(("cp -r %s/lua . && cp %s/build/%s/sediment/core.so lua/sediment && chmod -R a+rX .")
    :format(root, root, build))
  support.damaged()
  return self
end

-- Returns the output of a shell command, without the last newline.
function sandbox:sh(command)
  local setup = "exec 2>&1; export LUA_PATH='lua/?.lua;lua/?/init.lua' LUA_CPATH='lua/?.so'; cd "
  return (scripts.shell(setup .. scripts.quote(self.directory) .. "; " .. command):gsub("\n$", ""))
end

function sandbox.command(program)
  return disk.lua() .. " -e " .. scripts.quote(PRELUDE .. program)
end

-- Returns the output of a Lua program. `prefix` is a wrapper, such as the result of sandbox.user.
function sandbox:lua(program, prefix)
  return self:sh((prefix or "") .. " " .. sandbox.command(program))
end

-- Returns the distinct "mode owner:group" of the entries under a path.
function sandbox:permissions(path, format)
  local find = "find %s -printf '%s\\n' | LC_ALL=C sort -u | paste -sd,"
  return self:sh(find:format(path, format or "%m %U:%G"))
end

function sandbox.user(id, group)
  return ("umask 077; setpriv --reuid %d --regid %d --groups %d"):format(id, id, group or id)
end

-- A wrapper that runs `setup` in a new mount namespace first.
function sandbox.mounted(setup)
  return "unshare -m sh -c " .. scripts.quote(setup .. ' && exec "$@"') .. " -"
end

sandbox.privileged = disk.run "unshare -m setpriv --reuid 61001 true 2> /dev/null" == 0

return sandbox
