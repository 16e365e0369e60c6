-- sediment verify: reads everything, and tells what is damaged.
local sediment = require "sediment"
local arguments = require "sediment.command.options.arguments"
local errors = require "sediment.base.errors"
local json = require "sediment.command.terminal.json"
local meter = require "sediment.command.terminal.meter"
local stores = require "sediment.command.store.stores"
local text = require "sediment.command.terminal.text"

local verify = { summary = "Check a store for corruption." }

verify.description = [[
Reads every record, index and metadata file. It changes nothing, and the store may be in use. The
harm column is "data" if records are lost or unreadable, and "derived" for a file such as an index,
which is rebuilt at the next open. It downloads the segments that are only in the remote tier. Exits
with status 1 if it finds problems or cannot reach the tier.]]

function verify.define(command)
  command:argument("topic", "This topic only."):argname("TOPIC"):args "?"
  arguments.store(command)
  arguments.partition(command, "Instead of a store:")
  arguments.json(command)
end

local function print_problem(problem)
  local place = problem.file
  if problem.position then place = ("%s, byte %.0f"):format(place, problem.position) end
  if problem.offset then place = ("%s, offset %.0f"):format(place, problem.offset) end
  print(text.escaped(("%s: %s: %s (%s)"):format(problem.harm, place, problem.message, problem.code)))
end

local OUTAGES = { unavailable = true, timeout = true, unauthorized = true }

local function note_outage(problems)
  for _, problem in ipairs(problems) do
    if OUTAGES[problem.code] then
      return text.complain("sediment verify", "the remote tier is not accessible, so its segments were not checked; they may be intact")
    end
  end
end

local function tell(given, object, options)
  local report = errors.must(meter.on_terminal(given, object.verify, object, options))
  note_outage(report.problems)
  if given.json then
    json.print(report)
    return report.ok and 0 or 1
  end
  for _, problem in ipairs(report.problems) do print_problem(problem) end
  if report.dropped > 0 then print(("and %s more"):format(text.grouped(report.dropped))) end
  print(("%s in %s of %s, %s: %s"):format(text.count(report.records, "record"), text.count(report.segments, "segment"),
    text.count(report.partitions, "partition"), text.size(report.bytes),
    report.ok and "whole" or text.count(#report.problems + report.dropped, "problem")))
  return report.ok and 0 or 1
end

function verify.execute(given)
  if given.partition then
    if given.topic or given.store then return nil, "--partition cannot be combined with a store or a topic", "usage" end
    local partition = errors.must(sediment.open_partition(given.partition))
    return errors.with_cleanup(function() partition:close() end, tell, given, partition)
  end
  return stores.with(given, { readonly = true }, function(store)
    return tell(given, store, { topic = given.topic })
  end)
end

return verify
