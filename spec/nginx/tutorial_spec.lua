-- Follows docs/tutorial.md with a copy of this tree that every user can read.
local disk = require "disk"
local scripts = require "scripts"
local server = require "nginx.server"

local FOLLOW = [[
exec 2>&1; set -e; tree=%s lua=$(command -v %s) kind=%s
for path in bin lua build/luajit/sediment/core.so build/$kind/sediment/core.so; do
  cp -Rp --parents $path "$tree"
done
printf '#!/bin/sh\nLUA_CPATH="%%s;;" exec %%s "$@"\n' "$tree/build/$kind/?.so" "$lua" \
  > "$tree/bin/lua5.4"
chmod -R a+rX "$tree"; chmod a+x "$tree/bin/lua5.4"
root=$PWD nginx=$(sh tools/find-nginx.sh)
mkdir "$tree/tutorial"; cd "$tree/tutorial"
export PATH="$tree/bin:$PATH" SEDIMENT_LUA="$lua" LUA_INIT=
export LUA_PATH="$tree/lua/?.lua;$tree/lua/?/init.lua;;" LUA_CPATH="$tree/build/luajit/?.so;;"
"$lua" "$root/tools/debian/tutorial.lua" "$root/docs/tutorial.md" \
  "$(echo "$nginx" | head -n 1)" "$(echo "$nginx" | tail -n +2)"
]]

describe("the tutorial", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end

  it("prints what it shows", function()
    local directory = scripts.directory()
    finally(function() scripts.remove(directory) end)
    local kind = rawget(_G, "jit") and "luajit" or _VERSION:match "%d%.%d"
    assert.equal("40 commands of the tutorial printed what it shows\n",
      scripts.shell(FOLLOW:format(scripts.quote(directory), disk.lua(), kind)))
  end)
end)
