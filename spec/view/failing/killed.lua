-- Runs the command, and kills it at the call of a function, or the edge of a commit or of a change
-- of status, whose number is FUSE.
--     lua killed.lua FUSE ARGUMENT...
local Output = require "sediment.job.output"
local tasks = require "sediment.scheduler.tasks"

local fuse = tonumber(table.remove(arg, 1))

local function burn()
  fuse = fuse - 1
  if fuse == 0 then os.execute "kill -9 $PPID" end
end

local function surround(object, name)
  local f = object[name]
  object[name] = function(...)
    burn()
    local result, message, code = f(...)
    burn()
    return result, message, code
  end
end

surround(Output, "transact")
surround(tasks, "set_view_status")
rawset(_G, "ON_CALL", burn)
os.exit(require "sediment.command"(arg), true)
