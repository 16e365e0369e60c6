-- sediment cat: prints records, one a line.
local core = require "sediment.core"
local arguments = require "sediment.command.arguments"
local notices = require "sediment.command.notices"
local output = require "sediment.command.output"
local source = require "sediment.command.source"
local stores = require "sediment.command.stores"
local text = require "sediment.command.text"

local cat = { summary = "Print records." }

cat.description = [[
Prints one record per line: partition, offset, time, key and value, separated by tabs. Control
characters and invalid UTF-8 are escaped (\n, \x1b). A missing key and the value of a tombstone
print as null. Records from several partitions are interleaved. No offsets are committed.]]

local MOST, SLICE_MS = 500, 200

function cat.define(command)
  command:argument("topic", "The topic."):argname("TOPIC"):args "?"
  arguments.any_store(command)
  arguments.partition(command, "With a topic: a partition number. Without a topic:")
  arguments.reading(command, "earliest")
  command:option("--max", "Stop after this many records."):argname("N"):convert(arguments.whole)
  command:flag("--json", "Print one JSON object per line. Keys and values that are not UTF-8 become key_base64 and value_base64.")
  command:flag("--uncommitted", "Include records of aborted and open transactions.")
  command:flag("--skip-corrupt", "Skip corrupt batches and report them on stderr.")
end

local function plain(r)
  local function shown(bytes) return bytes == nil and "null" or text.escaped(bytes) end
  return ("%d\t%.0f\t%s\t%s\t%s"):format(r.partition, r.offset, text.time(r.timestamp), shown(r.key), shown(r.value))
end

local function headers_json(headers)
  local list = {}
  for i, header in ipairs(headers) do
    list[i] = "{" .. text.json_member("name", header[1]) .. "," .. text.json_member("value", header[2]) .. "}"
  end
  return "[" .. table.concat(list, ",") .. "]"
end

local function json(r)
  local members = {
    text.json_member("topic", r.topic), ('"partition":%d,"offset":%.0f,"timestamp":%.0f'):format(r.partition, r.offset, r.timestamp),
    text.json_member("key", r.key), text.json_member("value", r.value),
  }
  if r.headers then members[#members + 1] = '"headers":' .. headers_json(r.headers) end
  return "{" .. table.concat(members, ",") .. "}"
end

local function print_all(from, given)
  local show, left = given.json and json or plain, given.max or math.huge
  local warned = false
  while left > 0 do
    local list, message, code = from:read(math.min(MOST, left), given.follow and SLICE_MS or 0)
    if not list then return nil, message, code end
    for _, record in ipairs(list) do
      warned = warned or notices.timestamp("sediment cat", record)
      io.stdout:write(show(record), "\n")
    end
    left = left - #list
    local done
    done, message, code = output.flush()
    if not done then return nil, message, code end
    if given.follow then
      if core.caught_signal() then return 128 + core.caught_signal() end
    elseif #list == 0 or from:is_done() then break end
  end
  return 0
end

local function perform(from, given)
  if given.from then
    notices.from("sediment cat", given.from)
    local done, message, code = from:seek(given.from)
    if not done then return nil, message, code end
  end
  if given.follow then core.catch_signals() end
  local done, message, code = from:note_end()
  if not done then return nil, message, code end
  return print_all(from, given)
end

local function tell(topic, p, from, to, message)
  text.complain("sediment cat", ("%s-%d: offsets %.0f to %.0f were skipped: %s"):format(topic, p, from, to - 1, message))
end

local function options_of(given)
  return { on_corrupt = given.skip_corrupt and tell or nil, isolation = given.uncommitted and "uncommitted" or nil }
end

local function over(from, message, code, given)
  if not from then return nil, message, code end
  local ok, status, why, what = pcall(perform, from, given)
  from:close()
  if not ok then error(status, 0) end
  return status, why, what
end

-- Of a store's topic, or of one of its partitions.
local function source_of(store, given, options)
  if given.partition then return source.of_topic_partition(store, given.topic, arguments.whole(given.partition), options) end
  options.topics = { given.topic }
  return source.of_store(store, options)
end

function cat.execute(given)
  if not given.topic and not given.partition then return nil, "specify a topic or --partition DIR", "usage" end
  if given.topic and given.partition and not arguments.whole(given.partition) then
    return nil, "--partition takes a number with a topic, or a directory without a topic", "usage"
  end
  if given.from == "committed" then return nil, "--from committed: cat does not use a consumer group", "usage" end
  if not given.topic and given.command_config then return nil, "--command-config is for a cluster, " ..
    "but --partition is a directory", "usage" end
  local options = options_of(given)
  if not given.topic then
    local from, message, code = source.of_partition(given.partition, options)
    return over(from, message, code, given)
  end
  return stores.with(given, { readonly = true }, function(store)
    local from, message, code = source_of(store, given, options)
    return over(from, message, code, given)
  end)
end

return cat
