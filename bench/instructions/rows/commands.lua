-- The rows of whole programs. Those of the `sediment` command include parsing the arguments and
-- opening the store, and only the rows "start" include loading modules.
local inputs = require "instructions.inputs"

local LINES, CSV_ROWS, TEXT = 40000, 10000, ("v"):rep(100)

local function command(units, ...)
  local arguments = { ... }
  table.insert(arguments, "--store=" .. inputs.STORE)
  return function()
    assert(require "sediment.command"(arguments) == 0, "the command has failed")
    -- The command wraps the standard streams, which can be done only once in a process.
    rawset(require "sediment.command.terminal.output", "install", function() end)
    return units
  end
end

local function create_store(fill)
  local store = inputs.open()
  fill(store)
  assert(store:close())
end

local function produce(option)
  return function()
    create_store(function(store) assert(store:topic("t", {})) end)
    local file = assert(io.open("lines", "w"))
    for i = 1, LINES do assert(file:write(inputs.key(i), ",", TEXT, "\n")) end
    assert(file:close())
    return command(LINES, "produce", "t", "lines", "--key-delimiter=,", option)
  end
end

local function write_csv()
  local ROW = '%d,customer-%07d,paid,%d,PT,"leave it at the door, please",%d\n'
  local file = assert(io.open("t.csv", "w"))
  assert(file:write "id,customer,status,cents,country,note,at\n")
  for i = 1, CSV_ROWS do
    assert(file:write(ROW:format(i * 7919 % CSV_ROWS, i % 6000, i * 31 % 50000, 1798000000 + i)))
  end
  assert(file:close())
end

local function from_csv(verb, topic)
  return command(CSV_ROWS, verb, topic, "t.csv", "--key=id", "--numbers=cents,at")
end

local function first_load()
  write_csv()
  local loads = 0
  return function()
    loads = loads + 1
    return from_csv("load", "t" .. loads)()
  end
end

local function unchanged_load()
  write_csv()
  return from_csv("load", "t")
end

local function produce_csv()
  create_store(function(store) assert(store:topic("t", {})) end)
  write_csv()
  return from_csv("produce", "t")
end

local function dump(create_topic, option)
  return function()
    create_store(create_topic)
    return command(inputs.KEYS, "dump", "t", option)
  end
end

local function twelve_partitions(store) inputs.changelog(store, { partitions = 12 }) end

-- This process must have loaded nothing.
local function create_in_another_process()
  local CREATE = "local store = assert(require[[sediment]].open[[%s]]) "
    .. "assert(store:kv[[t]]:put(1, 1) and store:close())"
  assert(os.execute(("'%s' -e '%s'"):format(arg[-1], CREATE:format(inputs.STORE))))
end

local function start_get()
  create_in_another_process()
  return command(1, "get", "t", "1")
end

local function start()
  create_in_another_process()
  return function()
    local store = inputs.open()
    assert(assert(store:kv "t"):get(1) and store:close())
    return 1
  end
end

return {
  { name = "produce", per = "line", beside = "append", prepare = produce() },
  { name = "produce --header", per = "line", beside = "produce",
    prepare = produce "--header=source=ecb" },
  { name = "produce, CSV", per = "row", beside = "produce", prepare = produce_csv },
  { name = "load, first", per = "row", beside = "produce, CSV", prepare = first_load },
  { name = "load, unchanged", per = "row", beside = "load, first", prepare = unchanged_load },
  { name = "dump", per = "key", beside = "table", prepare = dump(inputs.clean_topic) },
  { name = "dump, 12 partitions", per = "key", beside = "dump", prepare = dump(twelve_partitions) },
  { name = "dump --json", per = "key", beside = "dump",
    prepare = dump(inputs.clean_topic, "--json") },
  { name = "start, sediment get", per = "process", prepare = start_get, is_cold = true },
  { name = "start, open, kv:get", per = "process", prepare = start, is_cold = true },
}
