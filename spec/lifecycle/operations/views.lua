-- Views of the topics that all other steps change. Their script is edited between runs, and their
-- job is killed, or stays open during other steps.
local disk = require "disk"
local draw = require "lifecycle.draw"
local fault = require "lifecycle.fault"
local model = require "lifecycle.model"
local sorted_keys = require("lifecycle.script").sorted_keys

local steps, remote = {}, {}

local FILE, VIEWS = "views.lua", { "view_joined", "view_grouped", "view_all" }
local MODULE = "view_suffix"
local BAD_KEYS = "view_bad_keys" -- A table of the keys on which view_joined fails.
local KINDS = { "sum", "collect", "index" }
local EDITS = {
  "none", "none", "none", "suffix", "kind", "group", "earliest", "typo", "lost_view", "outside_put",
  "early_typo", "bad_row",
}

local SCRIPT = [[
local decode = require("lifecycle.model").decode
return { group = "views$group", views = {
  view_joined = { from = "$from", with = { "$with", "view_bad_keys" }, map = function(text, view)
    assert(not view:get("view_bad_keys", view.key), "a bad row")
    return $decode(text) .. "+" .. (decode(view:get("$with", "k1")) or "") .. "+" .. $ending
  end },
  view_grouped = { from = "$from", $kind = function(text, view)
    view:emit("g" .. #decode(text) % 2, #decode(text))
  end },
  view_all = {
    from = "view_joined", collect = function(text, view) view:emit("all", view.key .. text) end,
    reduce = function(texts) return table.concat(texts, " ") end,
  },$more
} }]]

-- Only a step with `decimals` has these forms and a module, so that plain scripts are covered too.
local NEW_FORMS = [[
  view_sizes = { from = "view_joined", index = function(s, view)
    view:emit("all", #s, { size = #s, text = s })
  end },
  view_exact = { from = "view_sizes", with = { "view_sizes" }, fields = { "size" }, decimals = %d,
    sum = function(row, view)
      view:emit("all", { gap = ((view:last("view_sizes", "all") or row).size - row.size) / 4 })
    end },]]

-- ---- in a worker ----

function remote.close_views(worker)
  local job = worker.views_job
  worker.views_job = nil
  if job then job:close() end
end

-- The next maintenance or single run then rolls and compacts the memo early.
local function pad_memo(worker)
  local memo = worker.must(worker.store():topic(VIEWS[1] .. ".memo"))
  worker.must(memo:append("~", ("x"):rep(300000)))
  worker.must(memo:append("~", nil))
end

local function open_views(worker, from)
  package.loaded[MODULE] = nil
  return worker.must(worker.store():job(FILE, { from = from }))
end

function remote.run_views(worker, request)
  local job = worker.views_store == worker.store() and worker.views_job
    or open_views(worker, request.from)
  worker.views_job, worker.views_store = job, worker.store()
  local done, message, code = job:wait()
  local keeps_going = done or request.fails
  if not (keeps_going and request.stays_open) then remote.close_views(worker) end
  worker.must(done, message, code)
  if request.pads_memo then pad_memo(worker) end
  return job:stats()
end

function remote.disturb_view(worker, request)
  local store = worker.store()
  if request.edit == "lost_view" then return worker.must(store:delete_topic(request.name)) end
  local view = worker.must(store:kv(request.name))
  worker.must(view:put(request.key, "0"))
  worker.must(view:delete "all")
  worker.must(view:close())
end

--- Makes `request.key` the only bad key, if there is one.
function remote.set_bad_key(worker, request)
  local bad_keys = worker.must(worker.store():kv(BAD_KEYS))
  for key in bad_keys:range() do worker.must(bad_keys:delete(key)) end
  if request.key then worker.must(bad_keys:put(request.key, "1")) end
  worker.must(bad_keys:close())
end

--- Returns the errors of some reads, and the keys that a consumer of view_joined ends up with.
function remote.read_failing_views(worker, request)
  local function error_of(name, method, key)
    local view = worker.must(worker.store():kv(name))
    local is_read, raised = pcall(view[method], view, key)
    worker.must(view:close())
    return not is_read and raised.message or nil
  end
  local found = { rows = {}, consumed = {} }
  for _, key in ipairs(request.keys) do found.rows[key] = error_of("view_joined", "get", key) end
  found.count, found.all = error_of("view_joined", "count"), error_of("view_all", "get", "all")
  found.grouped = error_of("view_grouped", "count")
  for _, key, value in worker.must(worker.store():topic "view_joined"):records() do
    found.consumed[key] = value and true
  end
  return found
end

function remote.read_views(worker)
  local views = {}
  for _, name in ipairs(VIEWS) do
    local view = worker.must(worker.store():kv(name))
    views[name] = {}
    for key, text in view:range() do views[name][key:gsub("%z", "/")] = text end
    worker.must(view:close())
  end
  local exact = worker.store():topic "view_exact" and worker.must(worker.store():kv "view_exact")
  views.view_exact = { all = exact and exact:get "all" }
  if exact then worker.must(exact:close()) end
  return views
end

function remote.unready_views(worker)
  local names = {}
  for _, name in ipairs(VIEWS) do
    local view = worker.must(worker.store():kv(name))
    if not view:ready() then names[#names + 1] = name end
    worker.must(view:close())
  end
  return table.concat(names, " ")
end

function remote.views_status(worker, request)
  local status = worker.must(worker.store():group(request.group)).views
  local failure = ('sediment_job_failed{group="%s"} 1'):format(request.group)
  status.has_failed = worker.must(worker.store():metrics()):find(failure, 1, true) ~= nil
  return status
end

-- ---- the model ----

local function grouped(kind, keys, values)
  local rows, lists, sums = {}, {}, {}
  for _, key in ipairs(keys) do
    local length = #values[key]
    local group = "g" .. length % 2
    rows[group .. "/" .. key .. "/"] = length
    lists[group], sums[group] = lists[group] or {}, (sums[group] or 0) + length
    table.insert(lists[group], length)
  end
  if kind == "index" then return rows end
  for group, list in pairs(lists) do
    lists[group] = kind == "sum" and ('{"count":%d,"sum":%d}'):format(#list, sums[group])
      or "[" .. table.concat(list, ",") .. "]"
  end
  return lists
end

local function expected(world, script)
  local values = model.values(world.stored.topics[script.from])
  local other = model.values(world.stored.topics[script.with]).k1 or ""
  local keys, joined, all = sorted_keys(values), {}, {}
  local longest, bytes = 0, 0
  for i, key in ipairs(keys) do
    local text = ("%s+%s+%d"):format(values[key], other, script.suffix)
    joined[key], all[i] = '"' .. text .. '"', key .. text
    longest, bytes = math.max(longest, #text), bytes + #text
  end
  local gap = ('{"gap":{"count":%d,"sum":%.14g}}'):format(#keys, (longest * #keys - bytes) / 4)
  return {
    view_exact = script.more ~= "" and { all = keys[1] and gap } or nil,
    view_joined = joined, view_grouped = grouped(script.kind, keys, values),
    view_all = { all = all[1] and '"' .. table.concat(all, " ") .. '"' },
  }
end

local function check(world, script, process)
  local found = world:call(process, "read_views")
  for name, values in pairs(expected(world, script)) do
    local got, wanted = model.describe(found[name]), model.describe(values)
    if got ~= wanted then fault(name .. " has %s, not %s", got, wanted) end
  end
end

-- A map with failing rows is ready, unlike the views that collect its rows.
local function check_ready(world, reader, failing_count)
  local unready = world:call(reader, "unready_views")
  if unready ~= (failing_count > 0 and "view_all" or "") then
    fault("with %d failing rows, these views are not ready: %s", failing_count, unready)
  end
  world:count("events", "ready views")
end

local function check_status(world, step, script, failing_count)
  local reader = step.reader or 1
  local status = world:call(reader, "views_status", { group = "views" .. script.group })
  local reports_failures = status.failing_rows == failing_count
    and status.has_failed == (failing_count > 0)
  if not (status.ready and status.complete and reports_failures) then
    fault("views with %d failing rows are reported as %s", failing_count, model.describe(status))
  end
  if status.consistent_since then world:count("events", "consistent views") end
  check_ready(world, reader, failing_count)
end

-- `failing` is the set of the rows that fail. Returns the set of the keys that consumers have.
local function check_errors(world, step, script, failing)
  local values = model.values(world.stored.topics[script.from])
  local found = world:call(step.reader or 1, "read_failing_views", { keys = sorted_keys(values) })
  for key in pairs(values) do
    local message = found.rows[key]
    if failing[key] and not message then fault("the failing row %s can be read", key) end
    if message and not failing[key] then fault("the row %s raises: %s", key, message) end
    if message and not message:find(key, 1, true) then fault("no row is named: %s", message) end
  end
  for key in pairs(found.consumed) do
    if not values[key] then fault("a failing view has kept the deleted row %s", key) end
  end
  if not (found.count and found.all) or found.grouped then
    fault("the wrong views raise: %s", model.describe(found))
  end
  check_status(world, step, script, #sorted_keys(failing))
  return found.consumed
end

-- ---- running the job ----

-- A job that has stayed open continues, unless the step needs another process or script.
local function prepare(world, step, script, is_new)
  local text, open = SCRIPT:gsub("%$(%l+)", script), world.outside.open_views
  local is_same = open and open.text == text and open.suffix == script.suffix
    and open.process == step.process
  if open and world.workers[open.process] == open.worker and (is_new or not is_same) then
    world:call(open.process, "close_views")
  end
  disk.write(world:path(FILE), text)
  disk.write(world:path(MODULE .. ".lua"), "return " .. script.suffix)
  world.outside.open_views = { text = text, suffix = script.suffix, process = step.process }
  world.outside.open_views.worker = world:worker(step.process)
end

local function can_lose_rows(world, step, script)
  return world:call(step.process, "kv_can_lose", { topic = script.from })
    or world:call(step.process, "kv_can_lose", { topic = script.with })
end

-- Returns whether the job has completed.
local function run(world, step, script, from, crash)
  local may_fail = can_lose_rows(world, step, script)
  prepare(world, step, script, from or step.command)
  if step.command then
    local words = { "run", FILE, "--store", "store", from and "--from=" .. from }
    return world:command(words, may_fail, crash)
  end
  local request = { from = from, stays_open = step.stays_open, pads_memo = step.edit == "suffix" }
  local stats = world:call(step.process, "run_views", request, { policy = may_fail }, crash)
  if stats and not (stats.complete and stats.ready ~= false and stats.failing_rows == 0) then
    fault("the views are incomplete: %s", model.describe(stats))
  end
  return stats
end

local function run_failing(world, step, script)
  prepare(world, step, script)
  local request = { stays_open = step.stays_open, fails = true }
  local _, code = world:call(step.process, "run_views", request, { script = true })
  if not code then fault "the job has not reported a failing row" end
end

local function run_and_check(world, step, script, from, crash)
  if not run(world, step, script, from, crash) then return false end
  check(world, script, step.reader or 1)
  check_status(world, step, script, 0)
  return true
end

-- Every row fails. Returns the set of the keys that consumers have.
local function run_typo(world, step, script, values)
  local typo = model.copy(script)
  typo.decode = "decdoe"
  run_failing(world, step, typo)
  world:count("events", "typos in views")
  return check_errors(world, step, script, values)
end

local function make_and_undo_typo(world, step, script, values)
  local consumed = run_typo(world, step, script, values)
  for key in pairs(values) do
    if not consumed[key] then fault("a typo has removed the row %s", key) end
  end
  run_and_check(world, step, script)
end

local function make_and_undo_bad_row(world, step, script, values)
  local key = values[step.key] and step.key or sorted_keys(values)[1]
  world:call(step.process, "set_bad_key", { key = key })
  run_failing(world, step, script)
  local consumed = check_errors(world, step, script, { [key] = true })
  if consumed[key] then fault("consumers still have the failing row %s", key) end
  world:count("events", "failing rows of views")
  world:call(step.process, "set_bad_key", {})
  run_and_check(world, step, script)
end

local function edit_script(world, step, topic)
  local script = world.outside.views or { group = 1, suffix = 1, kind = "sum", decode = "decode" }
  local other = step.join and world.stored.topics[topic.name == "a" and "b" or "a"]
  script.from, script.with = topic.name, other and not other.delete and other.name or topic.name
  if step.edit == "suffix" or step.edit == "group" then script[step.edit] = world:unique() end
  -- The same remainder leaves the script's own text unchanged.
  if step.edit == "module" then script.suffix = script.suffix + 3 end
  if step.edit == "kind" then script.kind = KINDS[world:unique() % #KINDS + 1] end
  local decimals = step.decimals
  script.more = decimals and NEW_FORMS:format(decimals + script.suffix % 3) or ""
  script.ending = decimals and ("require %q"):format(MODULE) or script.suffix
  world.outside.views = script
  return script
end

steps.views = {
  weight = 6, catches_up = true,
  draw = function(r)
    return draw.keyed(r, {
      edit = r:pick(EDITS), view = r:pick(VIEWS), reader = r:int(1, 2),
      join = r:sometimes("joined views", 0.9), stays_open = r:sometimes("open views", 0.8),
      command = r:chance(0.2) or nil, crash = r:sometimes("crash", 0.4, r:magnitude(15)),
      decimals = r:sometimes("views with decimals", 1, 2),
    })
  end,
  run = function(world, step, topic)
    local script = edit_script(world, step, topic)
    if world.stored.has_views and (step.edit == "lost_view" or step.edit == "outside_put") then
      local request = { edit = step.edit, name = step.view or VIEWS[1], key = step.key }
      world:call(step.process, "disturb_view", request)
      world.stored.has_views = nil
    end
    world:call(step.process, "set_bad_key", {})
    local source, values = script.group .. " " .. topic.name, model.values(topic)
    local can_fail = next(values) and not can_lose_rows(world, step, script)
    -- This typo comes before the job has read what other steps have done.
    if step.edit == "early_typo" and can_fail and world.stored.views_source == source then
      run_typo(world, step, script, values)
    end
    world.stored.views_source = nil
    local from = step.edit == "earliest" and "earliest" or nil
    if not run_and_check(world, step, script, from, step.crash) then return end
    world.stored.has_views, world.stored.views_source = true, source
    if can_fail and step.edit == "typo" then make_and_undo_typo(world, step, script, values) end
    if can_fail and step.edit == "bad_row" then
      make_and_undo_bad_row(world, step, script, values)
    end
    world:count("events", "views compared")
  end,
}

return { steps = steps, remote = remote }
