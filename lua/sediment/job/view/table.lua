-- One view. `refresh` makes it agree with the current value of one row, and `repair` does that for
-- one of its own keys. Repeating either is safe.
local Buffer = require "sediment.job.view.buffer"
local calls = require "sediment.job.view.call"
local declaration = require "sediment.job.view.declaration"
local errors = require "sediment.base.errors"
local failures = require "sediment.job.view.failures"
local groups = require "sediment.job.view.groups"
local memo = require "sediment.job.view.memo"
local scans = require "sediment.job.view.scans"
local status_text = require "sediment.metadata.status_text"
local tuple = require "sediment.format.tuple"

local next_fact, ROW = memo.next_fact, memo.ROW

local BYTES_MAX = 12 * 1024 * 1024 -- A commit has room for that, besides its usual writes.
local READERS_MAX = 100 -- More are left to a scan, so that other records need not wait.

---@class sediment.view
---@field job sediment.view.job
---@field name string
---@field kind string
---@field f function
---@field reduce? function
---@field call sediment.view.call
---@field has_groups boolean
---@field source sediment.view.source
---@field with table<string, sediment.view.source>
---@field upstream sediment.view[] those of the same job that it reads
---@field out sediment.view.buffer
---@field memo sediment.view.buffer
---@field most_bytes integer of a row's results, or of a group's value
---@field totals table<string, sediment.view.total>
---@field scans table<string, sediment.view.scan> by prefix
---@field failing integer
---@field has_succeeded? boolean its function has, for some row in this run
---@field own_writes sediment.view.own_writes
---@field phases? string with the next seven: see rebuild.lua
---@field after? string
---@field old_kind? string if another script has last completed the view, its kind then
---@field replaces_rows? boolean it is such a view with a new `from`, or a new input of one
---@field was_complete? boolean by any script
---@field is_first? boolean it was empty when its rebuild began
---@field is_clearing? boolean the memo is being emptied
---@field has_partial_totals? boolean it is being filled again
local View = {}
View.__index = View

--- Calls `f(...)`, and returns its failure. It raises one that may pass, such as a lack of memory.
---@param f function
---@param ... any
---@return string?
function View:try(f, ...)
  local failure, is_lasting = self.job.run.script:try(f, ...)
  if not failure then return nil end
  if not is_lasting then errors.fail("script", "%s\n  in view %s", failure, self.name) end
  return status_text.shorten(failure)
end

-- ---- rows ----

local function has_results(self, id, facts)
  for _, word in next_fact, facts, 1 do
    if word ~= "k" then return true end
  end
  return self.old_kind == "map" and self.out:get(id) ~= nil
end

local function has_only_read(call)
  for i = 1, call.length, 2 do
    if call.facts[i] ~= "k" then return false end
  end
  return call.length > 0 and not call.value
end

-- A join may find nothing only because the other view still has the old script's rows. The row then
-- keeps its results until this view's rebuild, which comes later.
local function is_early_join(self, call, old)
  local may_lose = call.has_missed or has_only_read(call)
  if not (may_lose and has_results(self, call.id, old)) then return false end
  for _, input in ipairs(self.upstream) do
    if input.phases and input.old_kind then return true end
  end
  return false
end

-- The old facts may be those of another kind of view.
local function take_back(self, facts, call, is_rebuild)
  for _, word, key in next_fact, facts, 1 do
    if word == "k" then
      if not call.kept[key] then self.memo:set_in_range(key, call.id, nil) end
    elseif word == "e" then
      if self.kind == "index" and not call.entries[key] then self.out:set(key, nil) end
    else
      groups.add(self, key, -1, tonumber(word) or memo.fail(), is_rebuild)
    end
  end
end

local function add_to_groups(self, call, is_rebuild)
  local facts = call.facts
  for i = 2, call.length, 2 do
    if facts[i - 1] ~= "k" then groups.add(self, facts[i], 1, facts[i - 1], is_rebuild) end
  end
end

-- Returns whether any has changed.
local function write_memo_keys(self, call, is_new)
  local has_changed = false
  for prefix, text in pairs(call.kept) do
    if is_new or self.memo:get(prefix .. call.id) ~= text then
      self.memo:set_in_range(prefix, call.id, text)
      has_changed = true
    end
  end
  return has_changed
end

local function write_results(self, call)
  if self.kind == "map" then return self.out:set(call.id, call.value or nil) end
  if self.kind ~= "index" then return end
  for key, text in pairs(call.entries) do self.out:set(key, text) end
end

--- A rebuild leaves the groups to a later phase, so that each goes straight to its new value.
---@param id string
---@param is_rebuild? boolean
---@param text? string the row's bytes, if the caller has them
function View:refresh(id, is_rebuild, text)
  local call, key = self.call, ROW .. id
  text = self.source:read(id, text)
  local old, failure = self.memo:get(key) or "", calls.run(call, id, text)
  if text and not failure then self.has_succeeded = true end
  local is_in_view = failure and (self.replaces_rows or has_results(self, id, old))
  if is_in_view and failures.is_postponed(self, "row", id, failure, is_rebuild) then return end
  if self.phases and self.old_kind and is_early_join(self, call, old) then return end
  if failure or self.failing > 0 then failures.set(self, "row/" .. id, failure) end
  write_results(self, call)
  local facts = memo.format_facts(call.facts, call.length)
  -- The facts of `collect` have only the sizes of its values.
  if facts == old and self.kind ~= "collect" then return end
  if not write_memo_keys(self, call, old == "") and facts == old then return end
  take_back(self, old, call, is_rebuild)
  if self.has_groups then add_to_groups(self, call, is_rebuild) end
  if facts ~= old then self.memo:set(key, facts ~= "" and facts or nil) end
end

--- Refreshes the rows whose function has read that key.
---@param name string
---@param key string
function View:refresh_readers(name, key)
  local prefix, count = memo.readers(name, key), 0
  if self.scans[prefix] then return scans.add(self, prefix) end
  for id in self.memo:range(prefix) do
    count = count + 1
    if count > READERS_MAX or self.job:is_full() then return scans.add(self, prefix) end
    self:refresh(id)
    self.job.pace()
  end
end

--- Takes a slice of a scan: of the readers of a key, or of groups that a commit has left over.
---@param prefix string
function View:scan(prefix)
  local group = prefix:sub(1, #memo.GROUP) == memo.GROUP and prefix:sub(#memo.GROUP + 1)
  if group then
    groups.publish(self, group)
    return scans.advance(self, prefix)
  end
  local function visit(_, id) self:refresh(id) end
  local after = scans.slice(self, self.memo.real, prefix, self.scans[prefix].after, visit)
  scans.advance(self, prefix, after)
end

-- ---- the view's own keys ----

--- Whether a row or a group accounts for that key.
---@param key string
---@return any
function View:has_cause(key)
  if self.has_groups then return groups.exists(self, key) end
  if self.kind == "map" then return self.source:read(key) end
  for _, word, entry in next_fact, self.memo:get(ROW .. tuple.last(key)) or "", 1 do
    if word == "e" and entry == key then return true end
  end
end

---@param key string
function View:repair(key)
  if self.has_groups then return groups.touch(self, key) end
  if self.kind == "map" then return self:refresh(key) end
  if self:has_cause(key) then return self:refresh(tuple.last(key)) end
  self.out:set(key, nil)
end

---@param job sediment.view.job
---@param name string
---@param given table its declaration
---@return sediment.view
function View.open(job, name, given)
  local kind = assert(declaration.kind(given))
  local self = setmetatable({
    job = job, name = name, kind = kind, f = given[kind], reduce = given.reduce,
    has_groups = kind == "sum" or kind == "collect", source = job.sources[given.from], with = {},
    out = Buffer.open(job, name), memo = Buffer.open(job, name .. declaration.MEMO), totals = {},
    upstream = {},
  }, View)
  for _, other in ipairs(given.with or {}) do self.with[other] = job.sources[other] end
  for _, input in ipairs(declaration.inputs(given)) do
    self.upstream[#self.upstream + 1] = job.by_name[input]
  end
  local safe_bytes = math.min(self.out.target.safe_bytes, self.memo.target.safe_bytes)
  self.most_bytes = math.floor(math.min(safe_bytes, BYTES_MAX))
  self.call, self.scans, self.failing = calls.new(self), scans.load(self), failures.count(self)
  return self
end

return View
