-- The rows of whole programs. Those of the `sediment` command include parsing the arguments and
-- opening the store, and only the row "start" includes loading modules.
local inputs = require "instructions.inputs"

local LINES, TEXT = 40000, ("v"):rep(100)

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

local function dump(create_topic)
  return function()
    create_store(create_topic)
    return command(inputs.KEYS, "dump", "t")
  end
end

local function twelve_partitions(store) inputs.changelog(store, { partitions = 12 }) end

local function start()
  -- Another process creates the store, so that this one has loaded nothing.
  local CREATE = "local store = assert(require[[sediment]].open[[%s]]) "
    .. "assert(store:kv[[t]]:put(1, 1) and store:close())"
  assert(os.execute(("'%s' -e '%s'"):format(arg[-1], CREATE:format(inputs.STORE))))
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
  { name = "dump", per = "key", beside = "table", prepare = dump(inputs.clean_topic) },
  { name = "dump, 12 partitions", per = "key", beside = "dump", prepare = dump(twelve_partitions) },
  { name = "start, open, kv:get", per = "process", prepare = start, is_cold = true },
}
