-- What the snapshot of a cluster's table has before its schema (csrc/table/FORMAT.md): the time at
-- which it had read the log, for deletions.lua, and its position in each partition.
local backend = require "sediment.table.backend"
local core = require "sediment.core"
local position = require "sediment.topic.position"
local same_log = require "sediment.table.update.same_log"
local table_fingerprints = require "sediment.kafka.table.fingerprints"

local header = {}

local FORMAT = "table of a cluster, 2\n%.0f %s\n%s"
local PATTERN = "^table of a cluster, ([12])\n(%d+) ([^\n]*)\n(.*)$"
local NONE = {}

local function fingerprint_at(tbl, p, offset)
  return table_fingerprints.first_in(tbl, { p = p, from = offset, to = offset + 1 })
end

local function position_in(tbl, p, sampled)
  local offset, fingerprints = tbl.positions[p] or 0, {}
  for _, fingerprint in ipairs(sampled) do
    if fingerprint.offset < offset - 1 then fingerprints[#fingerprints + 1] = fingerprint end
  end
  if offset > 0 then fingerprints[#fingerprints + 1] = fingerprint_at(tbl, p, offset - 1) end
  return { offset = offset, topic_id = tbl.topic_id or nil, fingerprints = fingerprints }
end

--- Returns the header, followed by the table's schema.
---@param tbl table
---@return string
function header.write(tbl)
  local sampled, words = tbl.topic_id and NONE or table_fingerprints.take(tbl), {}
  for p = 0, tbl.partitions - 1 do
    words[p + 1] = position.encode(position_in(tbl, p, sampled[p] or NONE))
  end
  local now = core.monotonic_ms()
  local read_at = now
  for _, ms in pairs(tbl.read_at) do read_at = math.min(read_at, ms) end
  return FORMAT:format(tbl.log.now(tbl.store) - (now - read_at), table.concat(words, " "),
    tbl.schema)
end

local function decode_positions(text)
  local positions = {}
  for word in text:gmatch "%S+" do positions[#positions + 1] = position.decode(word) end
  return positions
end

-- Releases up to 0.4.0 wrote the digest of each partition's last record, or "-", and then words of
-- the form PARTITION:OFFSET:DIGEST.
local function decode_version_1(text, saved)
  local positions = {}
  for p = 0, select(2, saved:head()) - 1 do
    positions[p + 1] = { offset = saved:place(p) or 0, fingerprints = {} }
  end
  local function add(at, offset, digest)
    if not at then return end
    table.insert(at.fingerprints, { offset = offset or at.offset - 1, digest = digest })
  end
  for p, offset, digest in text:gmatch "(%d+):(%d+):(%x+)" do
    add(positions[tonumber(p) + 1], tonumber(offset), digest)
  end
  local i = 0
  for word in text:gmatch "%S+" do
    i = i + 1
    if word:find "^%x+$" then add(positions[i], nil, word) end
  end
  return positions
end

local function is_of_other_log(tbl, p, at, topic_id)
  if at.offset == 0 then return false end
  local start, log_end = backend.bounds(tbl, p)
  if at.offset > log_end then return false end -- The table reports that as it does for any log.
  local verdict = position.check(at, {
    topic_id = topic_id or nil, start = start, log_end = log_end, may_have_gaps = true,
    digest_at = function(offset) return (fingerprint_at(tbl, p, offset) or NONE).digest end,
  })
  return verdict == "replaced" or verdict == "rewound"
end

--- Checks the header of a snapshot, and returns the schema after it.
---@param tbl table gets the time and the topic id
---@param saved any the snapshot
---@param text string
---@return string? schema, string? problem, string? code
function header.read(tbl, saved, text)
  local version, read_ms, words, schema = text:match(PATTERN)
  if not version then return nil, "was not taken from a cluster", "unsupported" end
  local age_ms = tbl.log.now(tbl.store) - tonumber(read_ms)
  if age_ms < 0 then return nil, "is dated in the future: the clock was set back", "resync" end
  for p = 0, select(2, saved:head()) - 1 do tbl.read_at[p] = core.monotonic_ms() - age_ms end

  tbl.topic_id = same_log.ask_for_id(tbl)
  local decode = version == "1" and decode_version_1 or decode_positions
  for i, at in ipairs(decode(words, saved)) do
    if is_of_other_log(tbl, i - 1, at, tbl.topic_id) then
      return nil, "belongs to a deleted topic of the same name", "resync"
    end
  end
  return schema
end

return header
