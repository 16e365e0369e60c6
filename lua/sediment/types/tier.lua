---@meta
-- Annotations (LuaCATS) for tiered storage. Nothing requires this file.

---@class sediment.store
local store = {}

---Returns nil if the store has no remote tier. Makes no request.
---@return { url: string, role: "owner"|"restored"|"copy", pending_deletions: integer }? tier
---@return string? message, sediment.code? code
function store:tier() end

---Makes this store the owner of its remote tier.
---@param options? { force?: boolean } `force` discards segments that only the tier knows
---@return true? done
---@return { discarded_records: integer, missing_segments: integer }|string|nil losses_or_message
---@return sediment.code? code
function store:claim_tier(options) end

---@class sediment.segment
---@field tier? "local"|"both"|"remote"

---@class sediment.partition_stats
---@field remote? sediment.remote_stats

---@class sediment.remote_stats
---@field local_start_offset integer the first offset on the local disk
---@field end_offset integer the offset after the uploaded segments
---@field segments integer uploaded, whether or not they are still local
---@field size integer
---@field pending_segments integer closed and not uploaded
---@field pending_size integer
---@field copied_bytes integer
---@field copy_errors integer
---@field fetch_errors integer
---@field delete_errors integer
---@field failed? sediment.code why the last upload or deletion failed

return store
