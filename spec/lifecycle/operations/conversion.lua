-- Converts a stored fixture, and passes its kinds on to a backup and a copy. The step has stores of
-- its own.
local Process = require "lifecycle.process"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local lfs = require "lfs"

local steps, remote = {}, {}

local ARCHIVE = lfs.currentdir() .. "/spec/compat/data/kinds-5-closed-0.9.0.tar.gz"
local KINDS = {
  users = "table", opened = "table", configured = "table", sessions = "dict", prices = "none",
  ["total.memo"] = "memo", ["events.g.state"] = "queue", ["notes.memo"] = "none",
}

function remote.read_kinds(worker, request)
  return worker.using(request.path, request.readonly, function(store)
    local found = { id = require("sediment.core").store_id(store), kinds = {} }
    for _, name in ipairs(worker.must(store:topics())) do
      found.kinds[name] = worker.must(store:topic(name)):config().kind
    end
    return found
  end)
end

-- Returns the store's id.
local function check_kinds(world, process, request, expected)
  local found = world:call(process, "read_kinds", request)
  for name, kind in pairs(expected) do
    local is_right = found.kinds[name] == kind
    if not is_right then fault("%s has the kind %s, not %s", name, found.kinds[name], kind) end
  end
  return found.id
end

steps.conversion = {
  weight = 1,
  draw = function(r) return { process = draw.process(r), second = draw.process(r) } end,
  run = function(world, step)
    local second = step.second or step.process
    local directory = "older" .. world:unique()
    local path, backup, copy = directory .. "/store", directory .. "/new", directory .. "/copy"
    assert(lfs.mkdir(world:path(directory)))
    local extract = "tar --warning=no-timestamp -xzSf %s -C %s"
    os.execute(extract:format(Process.quote(ARCHIVE), Process.quote(world:path(directory))))

    local id = check_kinds(world, step.process, { path = path, readonly = true }, KINDS)
    local converted_id = check_kinds(world, second, { path = path }, KINDS)
    world:command { "backup", backup, "--store", path }
    local backup_id = check_kinds(world, step.process, { path = backup }, KINDS)
    if converted_id ~= id or backup_id ~= id then fault "the id of a store has changed" end
    world:command { "copy", "-q", path, "sessions", copy, "sessions" }
    check_kinds(world, second, { path = copy }, { sessions = "dict" })
    world:remove(directory)
  end,
}

return { steps = steps, remote = remote }
