-- One history of the model test: a store, the rows of its inputs, and the script of its job.
local Cuts = require "view.model.cuts"
local Random = require "lifecycle.random"
local cjson = require "cjson"
local commits = require "view.model.commits"
local disk = require "disk"
local fixture = require "view.fixture"
local memo_keys = require "sediment.metadata.memo_keys"
local oracle = require "view.model.oracle"
local scripts = require "view.model.scripts"
local sorted_keys = require("lifecycle.script").sorted_keys
local support = require "support"

local World = { HOUR = 3600 * 1000, INPUTS = { "orders", "customers" }, USUAL_BYTES = 1024 * 1024 }
World.ANCHOR = "anchor1" -- No random write has this key.
World.__index = World

local SMALL_BYTES = 600 -- Commits of that size split each long loop, so kills reach it.
local TAGS = { "x", "y", "xy", "x\0", "x\1y", "", "é" }

--- `counts` collects how often each thing has happened.
function World.new(seed, counts)
  local self = setmetatable({
    random = Random.new(seed), counts = counts, store = fixture.begin(), path = fixture.path,
    group = "g1", choice = "BDKI", rows = {}, log = "", cuts = Cuts.new(),
  }, World)
  for _, name in ipairs(World.INPUTS) do self:create(name) end
  return self
end

function World:count(name, n) self.counts[name] = (self.counts[name] or 0) + (n or 1) end

function World:int(low, high) return self.random:int(low, high) end

function World:pick(list) return self.random:pick(list) end

function World:one_in(n) return self:int(1, n) == 1 end

function World:with_table(name, f)
  local tbl = assert(self.store:kv(name))
  f(tbl)
  assert(tbl:close())
end

-- ---- rows ----

function World:create(name)
  local configs = require("sediment.core").kv_configs()
  configs.partitions = self:pick { 1, 1, 3 }
  assert(self.store:topic(name, configs))
  self.rows[name] = {}
end

function World:new_key(name)
  if name == "customers" then return "c" .. self:int(1, self:int(1, 6)) end
  return self:pick { "o", "o", "o\0", "\1" } .. self:int(1, 12)
end

--- Some rows make some functions fail, or all.
function World:new_text(name, customer)
  if self:one_in(40) then return "not json" end
  if name == "customers" then
    local limit = self:one_in(12) and cjson.null or self:int(-3, 3)
    return cjson.encode { region = self:pick { "n", "s", "e" }, limit = limit }
  end
  local order, cents = { tags = {} }, self:int(-50, 200)
  for i = 1, self:int(0, 3) do order.tags[i] = self:one_in(20) and cjson.null or self:pick(TAGS) end
  order.customer = customer or self:one_in(8) and cjson.null or self:new_key "customers"
  order.parent = self:one_in(2) and self:new_key "orders" or nil
  order.cents = self:pick { cents, cents, tostring(cents) }
  if self:one_in(15) then order.cents = self:one_in(2) and cjson.null or nil end
  return cjson.encode(order)
end

--- Without a text, it deletes the row.
function World:set(tbl, name, key, text, ttl)
  support.now = support.now + 1
  self.rows[name][key] = text and { text = text, deadline = ttl and support.now + ttl }
  local options = { ttl = ttl and ttl .. "ms" }
  if text then assert(tbl:put(key, text, options)) else assert(tbl:delete(key)) end
end

--- Every function succeeds on this order.
function World:put_good_order(key, customer)
  local order = cjson.encode { customer = customer, cents = 12, tags = { "x" } }
  self:with_table("orders", function(tbl) self:set(tbl, "orders", key, order) end)
  self:with_table("customers", function(tbl)
    self:set(tbl, "customers", customer, '{"region":"n","limit":1}')
  end)
end

local function draw_write(self, name)
  name = name or self:one_in(4) and "customers" or "orders"
  local text = not self:one_in(4) and self:new_text(name) or nil
  return name, self:new_key(name), text, self:one_in(6) and 2 * World.HOUR or nil
end

local function transact(self, tables, count)
  support.now = support.now + 1
  assert(self.store:transaction(function(tx)
    for i = 1, count do
      local name, key, text, ttl = draw_write(self, World.INPUTS[i])
      local tbl = tables[name]
      self.rows[name][key] = text and { text = text, deadline = ttl and support.now + ttl }
      local options = { ttl = ttl and ttl .. "ms" }
      if text then tx:put(tbl, key, text, options) else tx:delete(tbl, key) end
    end
  end))
end

--- Makes plain writes, and transactions over both tables. A cut does not order plain writes to
--- different partitions, so a transaction precedes each of them while a job is running.
function World:write(count)
  local tables, may_be_plain = {}, false
  for _, name in ipairs(World.INPUTS) do tables[name] = assert(self.store:kv(name)) end
  while count > 0 do
    local size = may_be_plain and not self:one_in(8) and 1 or self:int(2, 6)
    if size > 1 then
      transact(self, tables, size)
    else
      local name, key, text, ttl = draw_write(self)
      self:set(tables[name], name, key, text, ttl)
    end
    if self.is_running then self.cuts:add(self.rows) end
    count, may_be_plain = count - size, size > 1 or not self.is_running
  end
  for _, tbl in pairs(tables) do assert(tbl:close()) end
end

local function compact(topic)
  for p = 0, topic:partitions() - 1 do assert(topic:roll(p)) end
  assert(topic:compact())
end

--- Lets time pass, and then expires and compacts what it can.
function World:pass(ms)
  support.now = support.now + ms
  for _, rows in pairs(self.rows) do
    for key, row in pairs(rows) do
      if row.deadline and row.deadline <= support.now then rows[key] = nil end
    end
  end
  assert(self.store:maintain())
  for _, names in ipairs { World.INPUTS, scripts.VIEWS } do
    for _, name in ipairs(names) do
      if self.store:topic(name) then compact(self.store:topic(name)) end
    end
  end
end

-- ---- the job ----

--- Gives one view, or any, the function of one of those letters.
function World:edit(letters, at)
  local i = self:int(1, #letters)
  at = at or self:int(1, #scripts.CHOSEN)
  self.choice = self.choice:sub(1, at - 1) .. letters:sub(i, i) .. self.choice:sub(at + 1)
end

function World:open_job(on_call)
  return assert(self.store:job(scripts.new(self.group, self.choice, on_call)))
end

-- Checks the commits of one job, and returns how many were consistent. The job does not report an
-- outside write to a view as an exception, so `is_tampered` excuses the commits around one.
local function check_commits(self, list)
  local count, last = 0, nil
  for i, commit in ipairs(list) do
    if commit.since then
      local is_right = not last or (commit.since == last) == (list[i - 1].since ~= nil)
      assert(is_right, "consistent_since must change after an exception, and only then")
      count, last = count + 1, commit.since
      local is_comparable = commit.views and not commit.is_tampered
      if is_comparable then self.cuts:check(self.choice, commit.views) end
    end
  end
  return count
end

--- Calls `f` with a job in this process. Returns the numbers of its consistent commits, and of all.
function World:with_job(f, on_call)
  local list = {}
  local unwatch = commits.watch(function()
    self.cuts:add(self.rows)
    list[#list + 1] = commits.describe(self.store, self.group)
    list[#list].is_tampered = self.is_tampered
  end)
  self.cuts:add(self.rows)
  local job = self:open_job(on_call)
  self.is_running = on_call ~= nil
  local ok, raised = pcall(f, job)
  local is_closed, message = job:close()
  self.is_running = false
  unwatch()
  assert(ok and is_closed, raised or message)
  return check_commits(self, list), #list
end

--- As a process sees it that takes no step.
function World:is_complete()
  local job = self:open_job()
  local is_complete = job:stats().complete
  assert(job:close())
  return is_complete
end

local function start_child(self, how)
  os.remove(self.path .. ".stop")
  support.now = support.now + 1
  local commit_bytes = how.commit_bytes or how.fuse and SMALL_BYTES
    or self:pick { SMALL_BYTES, 5000, World.USUAL_BYTES, World.USUAL_BYTES }
  local command = "exec %s spec/view/model/child.lua '%s' %.0f %s %s %s %d %d 2> '%s.log'"
  return assert(io.popen(command:format(self:pick(fixture.LUAS), self.path, support.now,
    self.group, self.choice, how.mode or "once", how.fuse or 0, commit_bytes, self.path)))
end

local function check_child_commits(self, is_tampered)
  local list = {}
  for line in disk.read(self.path .. ".commits"):gmatch "([^\n]*)\n" do
    list[#list + 1] = cjson.decode(line)
    list[#list].is_tampered = is_tampered
  end
  self:count("consistent commits", check_commits(self, list))
end

--- Deletes the orders of the rows and groups in a set of failures. The key of a group that can fail
--- is a customer.
function World:delete_orders(failing)
  self:with_table("orders", function(tbl)
    for _, key in ipairs(sorted_keys(self.rows.orders)) do
      local customer = self.rows.orders[key].text:match '"customer":"(%w+)"' or ""
      if failing["row/" .. key] or failing["group/" .. customer] then
        self:set(tbl, "orders", key)
        if self.is_running then self.cuts:add(self.rows) end
      end
    end
  end)
end

--- Ends the errors of readers as a user would. It deletes the rows that have failed in a rebuild,
--- and gives a view without any result a good row.
function World:correct_rows()
  self:count "errors of readers"
  for _, name in ipairs(scripts.VIEWS) do
    local failing, is_barren = {}, false
    self:with_table(name .. ".memo", function(notes)
      for key in notes:range { prefix = memo_keys.RAISING } do failing[key:sub(2)] = true end
      is_barren = notes:get(memo_keys.BARREN) == "failed"
    end)
    self:delete_orders(failing)
    if is_barren then self:put_good_order(World.ANCHOR, World.ANCHOR) end
  end
end

--- Waits for a job of this process, and corrects the rows if reads raise.
function World:wait(job)
  local ok, message, code = job:wait(60000)
  if ok then return end
  assert(code == "script", message)
  self:correct_rows()
  assert(job:wait(60000))
end

--- Runs the job on either Lua; child.lua describes `mode`, `fuse` and `commit_bytes`. It calls
--- `meanwhile(pid)`. Returns true if reads raise at its end. Unless `may_raise`, it then corrects
--- the rows and runs again. `tampers` says that `meanwhile` writes to a view.
function World:run(how)
  local was_tampered = self.is_tampered or how.tampers
  self.cuts:add(self.rows)
  local pipe = start_child(self, how)
  local pid = pipe:read "*l"
  self.is_running = true
  local ok, raised = pcall(how.meanwhile or tostring, pid)
  self.is_running = false
  if how.meanwhile then disk.write(self.path .. ".stop", "") end
  local output = pipe:read "*a"
  self.reported_failing = tonumber(output:match "done, failing (%d+)")
  pipe:close()
  self.log = disk.read(self.path .. ".log")
  if not ok then error(("%s\n%s"):format(raised, self.log), 0) end
  check_child_commits(self, was_tampered)
  assert(not self.log:find "stack traceback", self.log)
  assert(self.reported_failing or how.fuse or how.is_killed, self.log)
  if self.log:find "comparing" then self:count "rebuilds" end
  if not self.reported_failing then self:count "kills" end
  if not output:find "reads raise" then return false end
  if how.may_raise then return true end
  self:correct_rows()
  assert(not self:run { may_raise = true }, "reads raise after a correction")
  return true
end

-- ---- checking ----

function World:contents(name) return commits.contents(self.store, name) end

local function assert_same(what, expected, found)
  local difference = Cuts.difference(expected, found)
  if difference then error(what .. ", " .. difference, 0) end
end

--- Compares the views with a result of the oracle.
function World:check_values(expected)
  for _, name in ipairs(scripts.VIEWS) do
    assert_same(("view %s of %s"):format(name, self.choice), expected[name].values,
      self:contents(name))
  end
end

-- It must list exactly the failures, and keep nothing of a row that is gone. Returns their count.
local function check_memo(memo, name, expected, orders)
  local failing, count = {}, 0
  for key, message in memo:pairs { prefix = "failed/" } do
    failing[key:match "/(.*)"], count = message ~= "", count + 1
  end
  assert_same("the failures of " .. name, expected.failing, failing)
  if name >= "e" then return count end
  for key in memo:pairs { prefix = "r" } do
    assert(orders[key:sub(2)], ("%s.memo has %q"):format(name, key))
  end
  for key in memo:pairs { prefix = "m" } do
    assert(expected.contributing[key:match "%z(.*)"], ("%s.memo has %q"):format(name, key))
  end
  return count
end

--- Compares the views and their memos with the model, and the job's count if one is given.
function World:check(reported_failing)
  local expected, failing = oracle(self.rows, self.choice), 0
  self:check_values(expected)
  self.is_tampered = false
  for _, name in ipairs(scripts.VIEWS) do
    self:with_table(name .. ".memo", function(memo)
      failing = failing + check_memo(memo, name, expected[name], self.rows.orders)
    end)
  end
  assert(failing == (reported_failing or failing), "the job's count of failing rows is wrong")
  self:count("failing rows", failing)
end

function World:settle()
  self:run {}
  self:check(self.reported_failing)
end

return World
