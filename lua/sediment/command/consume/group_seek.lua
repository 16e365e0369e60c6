-- sediment groups --seek
local arguments = require "sediment.command.options.arguments"
local json = require "sediment.command.terminal.json"
local positions = require "sediment.admin.groups.positions"
local stores = require "sediment.command.store.stores"
local text = require "sediment.command.terminal.text"

local seek = {}

local PURGED = "warning: tombstones after the new offset were compacted away; "
  .. "a consumer that keeps state may have missed deletions and should discard it"
local DISCARDED = "the move also discards %s that the queue has taken and not finished"
local CHECKPOINT = "warning: the group's script resumes from its checkpoint, not from these "
  .. "offsets; move it with `sediment run --from`"

---@param command table
function seek.define(command)
  local description = "Move the group to earliest, latest, an offset of one partition, a time "
    .. "such as 2026-10-30T12:00 (UTC), or an age such as 2h. The group must have no members."
  arguments.time(command, "--seek", description, arguments.position):argname "POSITION"
  command
    :option("-t --topic", "With --seek: the topic. Can be repeated.")
    :argname("TOPIC")
    :count "*"
  arguments.partition_number(command, "With --seek: this partition only.")
  command:flag("-n --dry-run", "With --seek: show the new offsets without committing them.")
end

---@param given table
---@return any
function seek.is_requested(given)
  return given.seek or given.topic[1] or given.partition or given.dry_run
end

---@param given table
function seek.execute(given)
  if not given.seek then
    return nil, "--topic, --partition and --dry-run require --seek", "usage"
  end
  if given.delete then return nil, "--seek cannot be combined with --delete", "usage" end
  if not given.group then return nil, "--seek requires a group name", "usage" end
  if not given.topic[1] then return nil, "--seek requires --topic", "usage" end
  return stores.with(given, { readonly = given.dry_run }, function(store)
    local options = { topics = given.topic, partition = given.partition, dry_run = given.dry_run }
    local rows = { { "topic", "partition", "previous", "new", "lag" } }
    local purged, discarded = false, 0
    for i, move in ipairs(positions.seek(store, given.group, given.seek, options)) do
      purged = purged or positions.may_miss_deletions(store, given.group, move)
      discarded = discarded + (move.discarded or 0)
      if given.json then json.print(move) end
      local previous, p =
        move.previous and text.grouped(move.previous) or "-", text.value(move.partition)
      rows[i + 1] = { move.topic, p, previous, text.grouped(move.offset), text.grouped(move.lag) }
    end
    if not given.json then text.print_rows(rows, { false, true, true, true, true }) end
    if purged then text.complain("sediment groups", PURGED) end
    if discarded > 0 then
      text.complain("sediment groups", DISCARDED:format(text.count(discarded, "record")))
    end
    if not given.dry_run and positions.has_checkpoint(store, given.group) then
      text.complain("sediment groups", CHECKPOINT)
    end
    if given.dry_run then text.complain("sediment groups", "dry run; nothing was committed") end
    return 0
  end)
end

return seek
