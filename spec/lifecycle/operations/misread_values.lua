-- Values that are easy to misread give the right result or an error, in any process. The calls work
-- again once the program or the data is corrected.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"

local steps, remote = {}, {}

local NAME = "serials"
local LONG = "8944000000000000011"

local function open(worker)
  return worker.must(worker.store():kv(NAME, { key_format = "tuple", format = "json" }))
end

local function outcome(f, ...) return pcall(f, ...) and "ok" or "error" end

function remote.put_serials(worker, value)
  local serials = open(worker)
  worker.must(serials:put({ 7 }, value))
  worker.must(serials:put({ LONG }, value))
  return worker.must(serials:close())
end

function remote.misread_serials(worker)
  local serials, results = open(worker), {}
  for _ = 1, 2 do
    table.insert(results, outcome(serials.get, serials, { "7" }))
    table.insert(results, outcome(serials.delete, serials, { "7" }))
    table.insert(results, outcome(serials.range, serials, { from = { "8944" }, to = { "8945" } }))
    worker.must(serials:delete { 7 })
    worker.must(serials:delete { LONG })
  end
  worker.must(serials:close())
  return table.concat(results, " ")
end

function remote.decode_serials(worker, factor)
  local decode = assert(load("return function(v) return v * " .. factor .. " end"))()
  local options = { key_format = "tuple", snapshot = true, decode = decode }
  local serials = worker.must(worker.store():table(NAME, options))
  local value = serials:get { 7 }
  worker.must(serials:close())
  return value
end

function remote.leave_loop(worker, group)
  local consumer = worker.must(worker.store():consumer { group = group, topics = { NAME } })
  consumer:records { commit_every = 1 }()
  local before = outcome(consumer.records, consumer)
  worker.must(consumer:commit())
  local after = outcome(consumer.records, consumer)
  worker.must(consumer:close())
  worker.must(worker.store():delete_group(group))
  return before .. " " .. after
end

steps.misread_values = {
  weight = 1,
  draw = function(r) return { process = draw.process(r), second = draw.process(r) } end,
  run = function(world, step)
    local second = step.second or 1
    world:call(step.process, "put_serials", 3)
    for factor, process in ipairs { step.process or 1, second } do
      local value = world:call(process, "decode_serials", factor)
      if value ~= 3 * factor then fault("an edited decode gave %s", value) end
    end
    local loops = world:call(second, "leave_loop", "left" .. world:unique())
    if loops ~= "error ok" then fault("the loops after a break gave %s", loops) end
    local reads = world:call(second, "misread_serials")
    if reads ~= "error error error ok ok ok" then fault("numbers as text gave %s", reads) end
  end,
}

return { steps = steps, remote = remote }
