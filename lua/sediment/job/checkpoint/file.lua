-- A job's checkpoint file: where it is kept, and how its metadata has the positions. It is in the
-- store that the job reads, or else in a state directory.
local address = require "sediment.base.address"
local bytes = require "sediment.base.bytes"
local core = require "sediment.core"
local errors = require "sediment.base.errors"
local late_purges = require "sediment.topic.late_purges"
local partitions = require "sediment.job.input.partitions"

local checkpoint_file = {}

local must = errors.must

-- ---- its place ----

-- Unlike a table snapshot, a checkpoint may not be rebuildable, so it stays out of the cache.
local function default_directory()
  local base, home = os.getenv "XDG_STATE_HOME" or "", os.getenv "HOME" or ""
  if not base:find "^/" then
    if not home:find "^/" then
      errors.fail("usage", "checkpoint: there is no home directory; pass --state-dir DIR")
    end
    core.make_folder(home .. "/.local")
    base = home .. "/.local/state"
  end
  core.make_folder(base)
  return base .. "/sediment"
end

local function open_state_directory(dir)
  if dir and (address.is_cluster(dir) or address.wrong(dir)) then
    errors.fail("usage", "--state-dir: a local directory expected, got '%s'", dir)
  end
  local options = { background = false, mode = "0700" }
  local store, message, code = core.open(dir or default_directory(), options)
  if not store then errors.fail(code, "--state-dir: " .. message) end
  return store
end

-- `path` need not exist, if its parent does. `dir` is a real path.
local function is_within(path, dir)
  local real = core.real_path(path) or core.real_path(path:gsub("[^/]+/*$", "") .. ".") or ""
  return (real .. "/"):sub(1, #dir + 1) == dir .. "/"
end

-- A state directory has the checkpoints of several clusters and partition directories.
local function name_of_input(options)
  if options.store then return must(require("sediment.kafka.core").cluster_id(options.store)) end
  local dir = core.real_path(options.partition) or options.partition
  if options.state_dir and is_within(options.state_dir, dir) then
    errors.fail("usage", "--state-dir must be outside the partition directory")
  end
  return dir
end

--- Returns the file's name, and the state directory if it is there. The caller closes that.
---@param run sediment.job.run
---@return string name
---@return any? state_directory
function checkpoint_file.locate(run)
  local options = run.options
  if run.source.is_local then return options.group end
  local name = name_of_input(options) .. "\0" .. options.group
  return name, open_state_directory(options.state_dir)
end

-- ---- its positions ----

local function byte_of(digits) return string.char(tonumber(digits, 16)) end

---@param positions sediment.job.position_map
---@return table
function checkpoint_file.encode_positions(positions)
  local saved = {}
  for topic, by_partition in pairs(positions) do
    for p, at in pairs(by_partition) do
      local id = at.topic_id and at.topic_id:gsub("%x%x", byte_of)
      partitions.set(saved, topic, p, {
        offset = at.offset, first = at.first, floor = at.floor, id = id,
        witness = at.fingerprints and at.fingerprints[1],
        late_purges = late_purges.to_save(at.late_purges),
      })
    end
  end
  return saved
end

---@param saved table
---@return sediment.job.position_map
function checkpoint_file.decode_positions(saved)
  local positions = {}
  for topic, by_partition in pairs(saved) do
    for p, at in pairs(by_partition) do
      partitions.set(positions, topic, p, {
        offset = at.offset, first = at.first, floor = at.floor, late_purges = at.late_purges,
        topic_id = at.id and bytes.hex(at.id), fingerprints = { at.witness },
      })
    end
  end
  return positions
end

return checkpoint_file
