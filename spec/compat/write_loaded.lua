-- Writes what `load` and `produce` save, for loaded_spec.lua.
--     lua write_loaded.lua DIRECTORY
local function run(command, name, text)
  local file = assert(io.open(arg[1] .. "/" .. name, "w"))
  assert(file:write(text) and file:close())
  assert(os.execute(("cd '%s' && sediment %s %s --store store"):format(arg[1], command, name)))
end

run("load lines -q --key order,line --text zip --delimiter '|' --decimal-mark , --null NA",
  "lines.csv", "order|line|zip|price %|paid\n7|1|12345|9,50|false\n7|2|54321|NA|true")
assert(os.execute(("cd '%s' && sediment topics events --create --store store"):format(arg[1])))
run("produce events -q --text code", "events.csv", "code,n,ok\n1,2,false\n")
run("load days -q --key id --keep-missing", "days.csv",
  "id,none,t,f,na,n\na,,t,f,NA,1\nb,,t,f,NA,NA\n")
