-- A script without a group is named after its file, so a rename would make it a new job that reads
-- its input again, and two files of one name would share a position. Each run records its file and
-- its text, by which a later run recognizes both.
local address = require "sediment.base.address"
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local internal_topics = require "sediment.job.internal_topics"
local job_topic = require "sediment.metadata.job_topic"
local membership = require "sediment.local.group"
local offsets = require "sediment.local.offsets"
local text = require "sediment.command.terminal.text"

local renames = {}

local must = errors.must

local PREFIX = "script/"
local UNRECORDED = "warning: the job cannot record its file name, so it would read its input " ..
  "again after a rename: %s"
local STOP = [[
this script has run as %s, which is gone; under its new name it would read its input again
  choose one:
    add group = %s to the script, or pass --group, to resume that job
    --from earliest  starts a new job, which handles every record again]]

local SAME_NAME = [[
the job %s last ran from %s, which is another script; both would share one position
  give this one a group of its own, or add group = %s to it to resume that job]]

-- Symbolic links are kept: after a deployment has switched one, the old file still exists.
local function absolute(path)
  if path:find "^/" then return path end
  local directory, logical = core.real_path "." or ".", os.getenv "PWD" or ""
  if logical:find "^/" and core.real_path(logical) == directory then directory = logical end
  return directory .. "/" .. path
end

-- With other arguments, the same text is another job.
local function digest_of(script, arguments)
  local parts = { { value = script.source } }
  for i, argument in ipairs(arguments) do parts[i + 1] = { value = argument } end
  return core.digest("", parts)
end

local function has_commits(store, group)
  local known, message, code = store:group(group)
  return code ~= "not_found" and next(must(known, message, code).offsets) ~= nil
end

-- A run without new records may commit nothing.
local function recommit(store, group)
  local commits = offsets.of_group(store, group)
  must(membership.alone(store, group, function(members)
    if members > 0 then return true end
    local list = {}
    for topic, partitions in pairs(must(commits:all())) do
      for p, commit in pairs(partitions) do
        commit.topic, commit.partition = topic, p
        list[#list + 1] = commit
      end
    end
    return commits:put(list)
  end))
end

-- These two return the recorded scripts by group, and a function that replaces this group's. A
-- local store has them in the commits, so that a job adds no topic to it.
local function open_local(store, group, value)
  local scripts = {}
  for name, known in pairs(must(offsets.all(store))) do
    scripts[name] = offsets.script_of(known.topics)
  end
  offsets.set_script(store, group, value or scripts[group])
  return scripts, function() return has_commits(store, group) and recommit(store, group) end
end

local function open_cluster(store, group, value)
  local topic = internal_topics.open_job_topic(store)
  return job_topic.read(topic, PREFIX), function()
    must(topic:append(PREFIX .. group, value, { partition = 0, sync = true }))
  end
end

local function reject_rename(store, scripts, digest)
  for group, value in pairs(scripts) do
    local old_digest, path = value:match "^(%S+) (.*)$"
    if old_digest == digest and address.is_missing(path) and has_commits(store, group) then
      errors.fail("policy", STOP:format(text.escaped(path), ("%q"):format(group)))
    end
  end
end

local function read_script(path)
  local file = io.open(path, "rb")
  local content = file and file:read "*a"
  if file then file:close() end
  return content
end

-- A script whose earlier file is gone, or has or had the same text, was only moved.
local function reject_same_name(script, group, digest, value)
  local old_digest, path = value:match "^(%S+) (.*)$"
  local other = path and old_digest ~= digest and read_script(path)
  if not other or other == read_script(script.path) then return end
  local name = ("%q"):format(group)
  errors.fail("policy", SAME_NAME:format(name, text.escaped(path), name))
end

-- The job must still run on a full disk, which it may free, and without access to the topic.
local function tolerate(given, f)
  local _, message, code = errors.catch(f)
  local is_reported = message and not given.quiet and code ~= "unauthorized"
  if is_reported then text.complain("sediment run", UNRECORDED:format(message)) end
  return not message
end

--- Raises if the script was only renamed or has the name of another, and otherwise records it.
---@param store sediment.store
---@param script table
---@param given table the command line
function renames.check(store, script, given)
  if given.no_commit or script.views then return end -- A new group only rebuilds those.
  local is_local, group = check.is_local(store), given.group or script.group
  if given.group or not script.is_named_by_file then
    return is_local and errors.catch(open_local, store, group) -- Its commits keep their record.
  end
  local open, digest = is_local and open_local or open_cluster, digest_of(script, given.arguments)
  local value, scripts, record = digest .. " " .. absolute(script.path), {}, nil
  if not tolerate(given, function() scripts, record = open(store, group, value) end) then return end
  if scripts[group] == value then return end
  if scripts[group] and has_commits(store, group) then
    reject_same_name(script, group, digest, scripts[group])
  end
  local resumes = (given.from or "committed") == "committed"
  if resumes and not has_commits(store, group) then reject_rename(store, scripts, digest) end
  tolerate(given, record)
end

return renames
