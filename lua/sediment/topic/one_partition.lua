-- An offset belongs to one partition, so only a topic that has no other lets a call omit it.
-- csrc/lua_common/one_partition.h does the same for the methods that are written in C.
local errors = require "sediment.base.errors"
local mistakes = require "sediment.base.mistakes"
local usage = require "sediment.base.usage"

local one_partition = {}

local OMITTED = "partition: topic '%s' has %d partitions; pass the number of one"
local OFFSET_OPTION = "topic '%s' has %d partitions, and an offset belongs to one; %s"

--- Returns the partition of a call that has omitted it, or raises a mistake of the program.
---@param method string
---@param argument integer the position of the partition
---@param name string the topic's
---@param count integer its partitions
---@return integer
function one_partition.default(method, argument, name, count)
  if count > 1 then usage.reject(method, argument, mistakes.note(OMITTED:format(name, count))) end
  return 0
end

--- The same for a state table. On a cluster, it counts the partitions that it has noticed.
---@param tbl sediment.table.fields
---@param method string
---@return integer
function one_partition.of_table(tbl, method)
  local count_now = tbl.log.count_partitions
  local count = count_now and count_now(tbl.topic) or tbl.partitions
  return one_partition.default(method, 1, tbl.name, count)
end

--- For an option of a command or a job that has no partition beside it. Fails with `usage` if the
--- position is an offset and the topic has several partitions.
---@param topic sediment.topic
---@param name string
---@param position any
---@param advice? string the correction, if it is not --partition
function one_partition.check_position(topic, name, position, advice)
  if type(position) ~= "number" then return end
  local count = errors.must(topic:partitions())
  if count == 1 then return end
  errors.fail("usage", OFFSET_OPTION, name, count, advice or "choose it with --partition")
end

return one_partition
