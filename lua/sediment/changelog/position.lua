-- Where an event stands in its database's history, as text. A partition's offsets order the events
-- of one key, but not those of a key that has moved, nor a truncation.
--
-- The text is PARTITION:OFFSET:RECORD_MS:SOURCE_MS:LSN:SEQUENCE, where absent fields are empty.
-- The sequence is the numbers of PostgreSQL's `sequence` or MySQL's `file`, `pos` and `row`, with
-- dots. An `lsn` alone repeats and descends, so it only breaks ties.
local position = {}

position.HEADER = "sediment.position"

--- Times differ by less than this from the order of the sequence. Beyond it, the sequence has begun
--- again, as in a new server.
position.SLACK_MS = 300000

local NONE = {}

local function digits(raw) return raw and #raw < 20 and raw:match '^"?(%d+)"?$' or "" end

local function sequence_of(source)
  -- A snapshot and the first transaction have no previous commit.
  local commit, change = (source.sequence or ""):match '^"%[\\"(%d+)\\", ?\\"(%d+)\\"%]"$'
  if commit then return commit .. "." .. change end
  local file = source.pos and (source.file or ""):match '(%d+)"$'
  return file and file .. "." .. digits(source.pos) .. "." .. digits(source.row) or ""
end

---@param source? table<string, string> the members of the event's `source`
---@param p integer
---@param offset integer
---@param record_ms? integer
---@return string
function position.new(source, p, offset, record_ms)
  source = source or NONE
  -- An incremental snapshot is dated by the connector's clock, not by the database's.
  local has_time = source.ts_ms ~= "0" and source.snapshot ~= '"incremental"'
  return ("%d:%d:%d:%s:%s:%s"):format(p, offset, record_ms or 0,
    has_time and digits(source.ts_ms) or "", digits(source.lsn), sequence_of(source))
end

local function parse(text)
  local p, offset, record_ms, ms, lsn, sequence = text:match "^(.-):(.-):(.-):(.-):(.-):(.*)$"
  return tonumber(p or ""), tonumber(offset or ""), tonumber(record_ms or ""), tonumber(ms or ""),
    tonumber(lsn or ""), sequence or ""
end

local function order(a, b) return a and b and a ~= b and (a < b and -1 or 1) or nil end

local function order_sequences(a, b)
  local next_b = b:gmatch "%d+"
  for number in a:gmatch "%d+" do
    local result = order(tonumber(number), tonumber(next_b() or ""))
    if result then return result end
  end
end

-- A row of PostgreSQL's incremental snapshot has no time, and only its previous commit counts. Its
-- LSN is the last one read, and a transaction that was still open has changes below that.
local function parse_beside(text, other)
  local p, offset, record_ms, ms, lsn, sequence = parse(text)
  local commit = not ms and select(4, parse(other)) and sequence:match "^(%d+)%.%d+$"
  if commit then return p, offset, record_ms, nil, nil, commit end
  return p, offset, record_ms, ms, lsn, sequence
end

--- Returns -1 if the first is older, 1 if it is newer, and 0 if nothing tells.
---@param a string
---@param b string
---@return integer
function position.compare(a, b)
  local a_p, a_offset, a_record_ms, a_ms, a_lsn, a_sequence = parse_beside(a, b)
  local b_p, b_offset, b_record_ms, b_ms, b_lsn, b_sequence = parse_beside(b, a)
  local by_sequence, by_time = order_sequences(a_sequence, b_sequence), order(a_ms, b_ms)
  local by_lsn, by_offset = order(a_lsn, b_lsn), a_p == b_p and order(a_offset, b_offset) or nil
  -- A new server's sequence begins again, clocks are wrong, and a restarted connector repeats
  -- events. Each of those misleads one witness, so two that agree decide.
  if by_sequence and by_time and by_sequence ~= by_time then
    return by_offset or math.abs(a_ms - b_ms) <= position.SLACK_MS and by_sequence or by_time
  end
  if not by_sequence and by_offset and by_lsn == by_offset then return by_offset end
  return by_sequence or by_time or by_lsn or by_offset or order(a_record_ms, b_record_ms) or 0
end

--- Whether the sequences alone show that the first is older, as when a connector repeats it.
---@param a string
---@param b? string
---@return boolean
function position.is_repeated(a, b)
  if not b then return false end
  local a_sequence, b_sequence = select(6, parse_beside(a, b)), select(6, parse_beside(b, a))
  return order_sequences(a_sequence, b_sequence) == -1 and position.compare(a, b) < 0
end

---@param text string
---@return number?
---@return number? offset
function position.partition(text)
  local p, offset = parse(text)
  return p, offset
end

--- Returns when the connector has sent the event.
---@param text string
---@return number
function position.record_ms(text) return select(3, parse(text)) or 0 end

--- Whether two events are parts of one change, as the deletion and the insertion of a changed key.
---@param a string
---@param b string
---@return boolean
function position.is_same_change(a, b)
  local SOURCE = "^.-:.-:.-:(.*)$"
  return a:match(SOURCE) == b:match(SOURCE)
end

--- Whether the first is an older change, rather than the same one that a connector has repeated.
--- A blocking snapshot has the sequence at which streaming paused, and only its time shows that it
--- has seen the changes that follow it.
---@param a string
---@param b string
---@return boolean
function position.is_earlier_change(a, b)
  local a_ms, b_ms = select(4, parse(a)), select(4, parse(b))
  if order(a_ms, b_ms) == 1 then return false end
  return not position.is_same_change(a, b) and position.compare(a, b) < 0
end

--- Whether an event was sent before a snapshot, all of whose events have one place in the log.
---@param a string
---@param snapshot string the position of its last event
---@return boolean
function position.predates(a, snapshot)
  local _, _, a_record_ms, _, a_lsn, a_sequence = parse(a)
  local _, _, record_ms, _, lsn, sequence = parse(snapshot)
  return (a_lsn ~= lsn or a_sequence ~= sequence) and order(a_record_ms, record_ms) ~= 1
    and position.compare(a, snapshot) < 0
end

return position
