-- Chooses the codec of the records that a copy or a mirror has read.
local compression = {}

--- Gives a record buffer its codec, and returns the name. A local reader has noted that of the
--- batches, but not of the append buffer, which is compressed later. librdkafka does not report a
--- batch's codec at all, so records from a cluster get the cheapest one.
---@param records any
---@param config? table of the source
---@param is_cluster? boolean the source is
---@return string?
function compression.choose(records, config, is_cluster)
  local name = config and config["compression.type"]
  return records:codec(name == "producer" and is_cluster and "lz4" or name)
end

return compression
