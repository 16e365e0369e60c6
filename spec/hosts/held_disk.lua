-- Builds held_disk.c for a spec.
local held = require "hosts.held_calls"
local scripts = require "scripts"
local support = require "support"

--- Returns a new directory, and the shell assignments that give a program the held disk there.
return function()
  local directory = support.path():match "^(.*)/"
  support.damaged() -- Kafka cannot open a directory of stores.
  local shim = scripts.quote(directory .. "/held.so")
  local output = scripts.shell(
    ("cc -D_GNU_SOURCE -shared -fPIC -o %s spec/hosts/held_disk.c 2>&1"):format(shim))
  assert(output == "", output)
  held.prepare(directory)
  return directory, ("HELD_DISK=%s LD_PRELOAD=%s "):format(scripts.quote(directory), shim)
end
