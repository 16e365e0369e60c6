-- One view of a job: its declaration, its two tables, and all that the job knows about it.
local Buffer = require "sediment.job.view.buffer"
local Call = require "sediment.job.view.call"
local declaration = require "sediment.job.view.declaration"
local edges = require "sediment.job.view.edges"
local extensions = require "sediment.job.view.extensions"
local failures = require "sediment.job.view.failures"
local ledger = require "sediment.job.view.ledger"
local memo = require "sediment.job.view.memo"
local scans = require "sediment.job.view.scans"
local states = require "sediment.job.view.states"
local totals = require "sediment.job.view.totals"
local tuple = require "sediment.format.tuple"

local BYTES_MAX = 12 * 1024 * 1024 -- A commit has room for this much, besides its usual writes.

---@class sediment.view
---@field job sediment.view.job
---@field name string
---@field kind "map"|"index"|"sum"|"collect"
---@field has_groups boolean its kind is `sum` or `collect`
---@field f function the script's `map`, `index`, `sum` or `collect`
---@field reduce? function
---@field decimals integer
---@field from sediment.view.input has its rows
---@field with table<string, sediment.view.input> those in which its function may look keys up
---@field upstream sediment.view[] its inputs that are views of the same job
---
--- Its tables, and how they are written:
---@field out sediment.view.buffer the view itself
---@field memo sediment.view.buffer
---@field most_bytes integer of a row's results, or of a group's value
---@field ledger any see ledger.lua
---@field closures table<string, function> of the ledger
---@field call sediment.view.call
---@field own_writes sediment.view.handled_records in its topic
---@field scans table<string, sediment.view.scan> by prefix
---@field due_groups string[] those that the next commit publishes
---@field group_causes table<string, sediment.view.cause> during a rebuild: the groups that a change
--- has reached since the last commit
---@field failure_count integer of its rows and groups
---@field blamed_count integer of those failures
---@field extensions sediment.view.extensions as the memo has it
---@field has_used_extension boolean in this run
---@field summary sediment.view.summary
---@field is_ready boolean see readiness.lua
---@field has_idle_change boolean a change of a row, or `reduce`, has been idle in this run
---
--- Its rebuild:
---@field state sediment.view.state
---@field phases? string see passes.lua; nil if the view is current
---@field after? string the last suffix that the current phase has visited; nil before it begins
---@field rows_done integer visited by the current phase
---@field uncounted_up_to? string an earlier run has visited the rows up to this one
---@field has_visited_rows boolean the job has completed a phase `rows` since it started
---@field has_unbuilt_reader boolean a view that is not current reads it, even indirectly
---@field awaited_ends? sediment.job.offsets the rebuild continues once the job has read to there
---@field ends_before_rebuild table<integer, integer> the view's records before these offsets were
--- written by changes, not by the visits of the present rebuild
---@field is_blank boolean see blank.lua
---@field has_many_groups boolean too many for it to stay blank
---@field memo_sort? table the progress of blank.sort_memo
---
--- From edit.lua:
---@field last_build? sediment.view.build nil if the view has never been complete
---@field may_have_map_values boolean it is a map, or has been one since its last build
---@field edit? sediment.view.edit while it is rebuilt for an edit, so visits can keep old results
local View = {}
View.__index = View

-- ---- opening ----

local function connect_inputs(self, declared)
  local job = self.job
  for _, name in ipairs(declared.with or {}) do self.with[name] = job.inputs[name] end
  for _, name in ipairs(declaration.inputs(declared)) do
    if job.by_name[name] then table.insert(self.upstream, job.by_name[name]) end
    local readers = job.inputs[name].readers
    local is_named_twice = readers[#readers] == self
    if not is_named_twice then table.insert(readers, self) end
  end
end

local function open_call(self)
  local safe_bytes = math.min(self.out.target.safe_bytes, self.memo.target.safe_bytes)
  self.most_bytes = math.floor(math.min(safe_bytes, BYTES_MAX))
  local argument = {}
  self.ledger, self.closures = ledger.open(self, argument)
  self.call = Call.new(self, argument)
end

local function load_memo(self)
  self.extensions = extensions.load(self)
  self.scans = scans.load(self)
  self.phases = self.memo:get(memo.PHASES)
  self.after = self.memo:get(memo.AFTER)
  self.uncounted_up_to = self.after
  self.failure_count, self.blamed_count = failures.count(self)
end

--- The job must have opened the view's inputs.
---@param job sediment.view.job
---@param name string
---@param declared table its entry in the script
---@return sediment.view
function View.open(job, name, declared)
  local kind = assert(declaration.kind(declared))
  local self = setmetatable({
    job = job,
    name = name,
    kind = kind,
    has_groups = kind == "sum" or kind == "collect",
    f = declared[kind],
    reduce = declared.reduce,
    decimals = math.floor(declared.decimals or 0),
    from = job.inputs[declared.from],
    with = {},
    upstream = {},
    out = Buffer.open(job, name),
    memo = Buffer.open(job, name .. memo.SUFFIX),
    due_groups = {},
    group_causes = {},
    has_used_extension = false,
    has_idle_change = false,
    state = states.current,
    rows_done = 0,
    has_visited_rows = false,
    ends_before_rebuild = {},
    is_blank = false,
    has_many_groups = false,
  }, View)
  connect_inputs(self, declared)
  open_call(self)
  load_memo(self)
  return self
end

-- ---- what it has of a row ----

---@param id string
---@return string
function View:saved_facts(id) return self.memo:get(memo.ROW .. id) or "" end

--- Whether the view has a value under the row's own key, as a map writes it.
---@param id string
---@return boolean
function View:has_map_value(id) return self.may_have_map_values and self.out:get(id) ~= nil end

--- Whether a row or a group accounts for a key of the view.
---@param key string
---@return boolean
function View:accounts_for(key)
  if self.has_groups then return totals.has_group(self, key) end
  if self.kind == "map" then return self.from:read(key) ~= nil end
  -- The ledger's check is a fast path. It cannot read a memo without a current file, nor decode a
  -- row's key that has escapes, so Lua checks again if it finds nothing.
  if self.ledger:has_entry(self.memo.kv.source, key) then return true end
  local id = tuple.last(key)
  return memo.result_keys(self:saved_facts(id))[key] == true
end

--- Whether an input of `with` has a row for a key that the function has looked up.
---@param input_name string
---@param key string a whole key, or the leading parts that `first` or `last` was called with
---@return boolean
function View:has_joined_row(input_name, key)
  local input = self.with[input_name]
  if input:read(key) then return true end
  local is_tuple = key:byte(-1) == 0 -- Each part of a tuple ends with a zero byte.
  local may_be_leading_parts = is_tuple and self.extensions ~= "none"
  return may_be_leading_parts and edges.read(input, key, "first") ~= nil
end

--- Adds a row to a list of the memo, and that list to the row's facts. The next replacement of the
--- row's results then removes it from the list, in any release.
---@param prefix string
---@param id string
---@param value string
function View:add_to_list(prefix, id, value)
  if self.memo:get(prefix .. id) then return end
  self.memo:set(memo.ROW .. id, self:saved_facts(id) .. memo.list_fact(prefix))
  self.memo:set_in_range(prefix, id, value)
end

--- Saves keys that a visit has taken from a row. A published group, or a reader that is yet to be
--- rebuilt, still has them, so a later change of the row must reach them (invariant 4).
---@param id string
---@param facts string
function View:add_former_facts(id, facts)
  local earlier_facts = self.memo:get(memo.FORMER .. id) or ""
  self.memo:set_in_range(memo.FORMER, id, earlier_facts .. facts)
end

return View
