-- Consumer groups: who the members are, and which partitions each has.
--
-- The members write it down together, in the group's file (csrc/store/roster.h): under its lock whoever comes, goes, or finds another one
-- dead, divides the partitions anew. There is no coordinator, and nothing is timed: a member lives as long as its process holds its slot.
--
-- A partition changes hands at once. Each time it does it gets a number; a commit counts only from the one who has the partition by the
-- number that it has now, else it is refused (`fenced`): the new owner has begun where the last commit was. So what was delivered and not
-- committed is delivered again, and never is a newer commit overwritten by an older member's.
local check = require "sediment.base.check"
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local fail, must = errors.fail, errors.must

local group = { MOST = 1024 }              -- members

-- --------------------------------------------------------------------------------------------------------------------------- the text

-- Lines: "group LENGTH NAME", then "member SLOT ID TOPIC..." in the order in which they came, and "topic NAME SLOT:NUMBER ..." with an
-- entry for each partition from 0 on; the slot is "-" where nobody wants it. Names of topics have no blanks.

local function encode(name, members, topics)
  local lines = { ("group %d %s"):format(#name, name) }
  for _, m in ipairs(members) do lines[#lines + 1] = ("member %d %s %s"):format(m.slot, m.id, table.concat(m.topics, " ")) end
  for _, topic in ipairs(check.sorted_keys(topics)) do
    local owners = {}
    for p = 0, #topics[topic] do
      local owner = topics[topic][p]
      if owner then owners[#owners + 1] = ("%s:%d"):format(owner.slot or "-", owner.number) end
    end
    lines[#lines + 1] = "topic " .. topic .. " " .. table.concat(owners, " ")
  end
  return table.concat(lines, "\n") .. "\n"
end

local function slot_of(word)
  local slot = tonumber(word)
  return slot and slot % 1 == 0 and slot >= 0 and slot < group.MOST and slot or nil
end

local function decode_member(words)
  local slot = slot_of(words[2])
  return slot and words[3] and { slot = slot, id = words[3], topics = table.move(words, 4, #words, 1, {}) }
end

local function decode_owners(words)
  local owners = {}
  for i = 3, #words do
    local slot, number = words[i]:match "^(%S+):(%d+)$"
    number = tonumber(number) or 0
    owners[i - 3] = { slot = slot_of(slot), number = number < 2 ^ 53 and number or 0 }
  end
  return owners
end

-- members, topics { name = { [p] = { slot=, number= } } }; both empty for no text, or that of a group whose name has the same hash. What
-- makes no sense is left out.
local function decode(name, text)
  local members, topics = {}, {}
  local start = ("group %d %s\n"):format(#name, name)
  if text:sub(1, #start) ~= start then return members, topics end
  for line in text:sub(#start + 1):gmatch "[^\n]+" do
    local words = {}
    for word in line:gmatch "%S+" do words[#words + 1] = word end
    if words[1] == "member" then members[#members + 1] = decode_member(words)
    elseif words[1] == "topic" and words[2] then topics[words[2]] = decode_owners(words) end
  end
  return members, topics
end

--- The group's name and the members that a file's text lists, alive or not.
function group.parse(text)
  local size, at = text:match "^group (%d%d?%d?%d?%d?) ()"
  local name = size and text:sub(at, at + tonumber(size) - 1) or ""
  return name, (decode(name, text))
end

-- ------------------------------------------------------------------------------------------------------------------------- assignment

-- How many partitions each of the members gets: as even as can be, and one more for those that have the most, else for the first.
local function quotas(slots, count, held)
  local order, quota = {}, {}
  for i, slot in ipairs(slots) do order[i] = { slot = slot, at = i } end
  table.sort(order, function(a, b)
    if held[a.slot] ~= held[b.slot] then return held[a.slot] > held[b.slot] end
    return a.at < b.at
  end)
  for i, o in ipairs(order) do quota[o.slot] = math.floor(count / #slots) + (i <= count % #slots and 1 or 0) end
  return quota
end

--- Divides a topic's partitions among the slots, given in order. Each keeps what it has (`before`: [p] = { slot=, number= }) up to its
--- share; what is left goes in ranges to those that lack some. From nothing that is Kafka's range assignment. `first`: the number of one
--- that has none yet, default 0.
function group.assign(slots, count, before, first)
  local held, after, lacking = {}, {}, {}
  for _, slot in ipairs(slots) do held[slot] = 0 end
  for p = 0, count - 1 do
    local owner = before[p] and before[p].slot
    if held[owner] then held[owner] = held[owner] + 1 end
  end
  local quota = quotas(slots, count, held)
  for p = 0, count - 1 do
    local owner = before[p] and before[p].slot
    if quota[owner] and quota[owner] > 0 then
      quota[owner] = quota[owner] - 1
      after[p] = before[p]
    end
  end
  for _, slot in ipairs(slots) do
    for _ = 1, quota[slot] do lacking[#lacking + 1] = slot end
  end
  local next_one = 1
  for p = 0, count - 1 do
    if not after[p] then
      after[p] = { slot = lacking[next_one], number = before[p] and before[p].number + 1 or first or 0 }
      next_one = next_one + 1
    end
  end
  return after
end

-- A number that nobody has had, whatever has become of the file in between.
local function fresh_number() return tonumber(core.random_id():sub(1, 12), 16) end

-- The division of all topics that a member wants; `count_of(topic)`: its partitions. Also returns those counts.
local function divide(members, before, count_of)
  local after, counts = {}, {}
  for _, m in ipairs(members) do
    for _, topic in ipairs(m.topics) do counts[topic] = counts[topic] or count_of(topic) end
  end
  for topic, count in pairs(counts) do
    local slots = {}
    for _, m in ipairs(members) do
      if check.contains(m.topics, topic) then slots[#slots + 1] = m.slot end
    end
    after[topic] = group.assign(slots, count, before[topic] or {}, fresh_number())
  end
  return after, counts
end

-- ----------------------------------------------------------------------------------------------------------------------------- members

local Member = {}
Member.__index = Member

local function under_lock(self, f)
  local roster = self.roster
  must(roster:lock())
  local ok, a, b, c = pcall(f, self, roster)
  if not core.life(self.store).closed then roster:unlock() end
  if not ok then error(a, 0) end
  return a, b, c
end

-- Those that live; this one is among them or is not.
local function living(self, roster, members)
  local out = {}
  for _, m in ipairs(members) do
    local alive = m.id == self.id
    if not alive and m.slot ~= self.slot then alive = must(roster:is_alive(m.slot)) end
    if alive then out[#out + 1] = m end
  end
  return out
end

local function find(members, id)
  for i, m in ipairs(members) do
    if m.id == id then return i end
  end
end

-- Takes a slot that nobody has.
local function join(self, roster, members)
  for slot = 0, group.MOST - 1 do
    if must(roster:claim(slot)) then
      self.slot = slot
      members[#members + 1] = { slot = slot, id = self.id, topics = self.topics }
      return
    end
  end
  fail("busy", "consumer group '%s' has reached the limit of %d members", self.name, group.MOST)
end

-- What this one has of a division: { topic = { [p] = number } }.
local function own(self, topics)
  local out = {}
  for topic, owners in pairs(topics) do
    for p, owner in pairs(owners) do
      if owner.slot == self.slot then
        out[topic] = out[topic] or {}
        out[topic][p] = owner.number
      end
    end
  end
  return out
end

local function write_if_changed(self, roster, text, members, topics)
  local changed = encode(self.name, members, topics)
  if changed ~= text then self.token = must(roster:write(changed)) end
  self.members = members
end

local function take_part(self, roster)
  local text
  text, self.token = errors.must_all(roster:read())
  local members, before = decode(self.name, text)
  if not find(members, self.id) then self.slot = nil end         -- of another file, which is gone
  local alive = living(self, roster, members)
  if not find(alive, self.id) then
    join(self, roster, alive)
    self.hooks.joined(alive)
  end
  local topics, counts = divide(alive, before, self.count_of)
  write_if_changed(self, roster, text, alive, topics)
  self.counts, self.assignment = counts, own(self, topics)
  return true
end

-- Whether all is as this one knows it: the text, the others' lives, how many partitions there are.
local function is_current(self)
  if must(self.roster:token()) ~= self.token then return false end
  for _, m in ipairs(self.members) do
    if m.id ~= self.id and not must(self.roster:is_alive(m.slot)) then return false end
  end
  for topic, count in pairs(self.counts) do
    if self.count_of(topic) ~= count then return false end
  end
  return true
end

--- Joins a group as one more member that wants these topics. `hooks`: count_of(topic) tells how many partitions a topic has, 0 when it is
--- missing; joined(members) and emptied() run under the group's lock when this one has come, and when it goes and nobody is left.
--- If others are, the optional left() runs instead. With `keeps_file`, the last member leaves the group's file, so that the next
--- one can join on a full disk.
function group.join(store, name, topics, hooks)
  local roster = must(core.roster(store, name))
  local self = setmetatable({
    store = store, roster = roster, name = name, topics = topics, hooks = hooks, count_of = hooks.count_of, id = core.random_id(),
    members = {}, counts = {}, assignment = {},
  }, Member)
  errors.undo_on_failure(function() roster:close() end, under_lock, self, take_part)
  return self
end

--- Whether one of the members is a consumer; with `false`, whether one is a queue's worker, which subscribes to nothing.
function group.has_subscriber(members, subscribes)
  for _, m in ipairs(members) do
    if (m.topics[1] ~= nil) == (subscribes ~= false) then return true end
  end
  return false
end

--- Whether one of the members subscribes to a topic.
function group.reads(members, topic)
  for _, m in ipairs(members) do
    if check.contains(m.topics, topic) then return true end
  end
  return false
end

--- Looks whether anything has changed, and has `assignment`, { topic = { [p] = number } }, tell what is. True if it looked anew, false if
--- nothing has.
function Member:refresh()
  if is_current(self) then return false end
  return under_lock(self, take_part)
end

-- Those of the partitions that are not this one's by their numbers, as text; nil: all are.
local function foreign(assignment, list)
  local out = {}
  for _, c in ipairs(list) do
    local owned = c.number and assignment[c.topic] and assignment[c.topic][c.partition] == c.number
    if not owned then out[#out + 1] = c.topic .. "-" .. c.partition end
  end
  return #out > 0 and table.concat(out, ", ") or nil
end

-- What is this one's as of now; under the lock.
local function owned_now(self, roster)
  if must(roster:token()) == self.token then return self.assignment end
  local members, topics = decode(self.name, must(roster:read()))
  return find(members, self.id) and own(self, topics) or {}
end

--- Calls write() while nothing changes hands, if the partitions of the list, of { topic=, partition=, number= }, are this one's; else it
--- fails with `fenced`.
function Member:while_owned(list, write)
  return under_lock(self, function(_, roster)
    local lost = foreign(owned_now(self, roster), list)
    if not lost then return write() end
    fail("fenced", "group '%s': %s was reassigned to another member; call poll() to refresh the assignment", self.name, lost)
  end)
end

local function count_owners(owners)
  local n = 0
  while owners and owners[n] do n = n + 1 end
  return n
end

local function say_good_bye(self, roster)
  local text = must(roster:read())
  local members, before = decode(self.name, text)
  local at = find(members, self.id)
  if at then table.remove(members, at) end
  local alive = living(self, roster, members)
  if #alive == 0 then
    self.hooks.emptied()
    -- If the file cannot be written, it lists a dead member, as it does after a crash.
    if self.hooks.keeps_file then return roster:write(encode(self.name, {}, {})) end
    return must(roster:remove())
  end
  if self.hooks.left then self.hooks.left() end
  local topics = divide(alive, before, function(topic) return self.counts[topic] or count_owners(before[topic]) end)
  write_if_changed(self, roster, text, alive, topics)
end

--- Leaves.
function Member:leave()
  if self.left then return true end
  self.left = true
  errors.with_cleanup(function() self.roster:close() end, under_lock, self, say_good_bye)
  return true
end

-- How many live, under the lock: by what is written, or, where that is nothing, by all slots that somebody may hold.
local function count_living(self, roster)
  local members = decode(self.name, must(roster:read()))
  if #members == 0 then return must(core.roster_probe(self.store, self.name, 0, group.MOST - 1)) end
  local alive = living(self, roster, members)
  return #alive, alive
end

--- Calls f(members, list), their number and list, while nobody can join, leave or commit; what it answers.
--- There is no list if the file is corrupt.
function group.alone(store, name, f)
  local roster = must(core.roster(store, name))
  local function close() roster:close() end
  return errors.with_cleanup(close, under_lock, { store = store, roster = roster, name = name }, function(self)
    local count, alive = count_living(self, roster)
    local function remove_if_empty()
      if count == 0 then roster:remove() end
    end
    return errors.with_cleanup(remove_if_empty, f, count, alive)
  end)
end

--- How many members of a group live.
function group.members(store, name) return group.alone(store, name, function(count) return count end) end

return group
