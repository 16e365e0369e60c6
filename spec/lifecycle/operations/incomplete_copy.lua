-- A new store is private, its backup waits for an append, and a copy of that backup which has lost
-- its end is corrupt until the loss is accepted. The step has stores of its own.
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local lfs = require "lfs"

local steps, remote = {}, {}

function remote.create_and_back_up(worker, directory)
  return worker.using(directory .. "/store", false, function(store)
    local topic = worker.must(store:topic("t", {}))
    for _, key in ipairs { "kept", "lost" } do worker.must(topic:append_batch { { key = key } }) end
    return worker.must(store:backup(directory .. "/backup")) and true
  end)
end

-- Returns the code with which the topic fails to open, or else what an append does to the pause.
function remote.use_backup(worker, path)
  return worker.using(path, false, function(store)
    local topic, _, code = store:topic "t"
    if not topic then return code end
    local function is_paused() return require("sediment.core").store_status(store).is_paused end
    local was_paused = is_paused()
    local offset = worker.must(topic:append("new", "v"))
    return ("paused %s, offset %.0f, paused %s"):format(was_paused, offset, is_paused())
  end)
end

local function rewrite(path, change)
  local file = io.open(path, "rb")
  local text = change(file and file:read "*a")
  if file then file:close() end
  file = assert(io.open(path, "wb"))
  assert(file:write(text) and file:close())
end

steps.incomplete_copy = {
  weight = 1,
  draw = function(r) return { process = draw.process(r), second = draw.process(r) } end,
  run = function(world, step)
    local directory = "copied" .. world:unique()
    local partition = world:path(directory .. "/backup/t-0/")
    local function expect(process, expected)
      local found = world:call(process, "use_backup", directory .. "/backup")
      if found ~= expected then fault("a backup gave %s, not %s", found, expected) end
    end
    assert(lfs.mkdir(world:path(directory)))
    world:call(step.process, "create_and_back_up", directory)
    local mode = lfs.attributes(world:path(directory .. "/store"), "permissions")
    if not mode:find "%-%-%-$" then fault("a new store has the mode %s", mode) end

    rewrite(partition .. ("%020d.log"):format(0), function(bytes) return bytes:sub(1, -2) end)
    expect(step.second or step.process, "corrupt")
    rewrite(partition .. "sediment.accept-loss-2", function() return "" end)
    expect(step.process, "paused true, offset 2, paused false")
    world:remove(directory)
  end,
}

return { steps = steps, remote = remote }
