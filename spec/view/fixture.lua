-- What the specs of views share: a local store, tables of JSON, and jobs whose log is kept.
local check = require "sediment.base.check"
local cjson = require "cjson"
local disk = require "disk"
local jobs = require "job.fixture"
local scripts = require "scripts"
local support = require "support"

local fixture = { cleanup = jobs.cleanup }

--- The commands that start each Lua with this tree's module.
fixture.LUAS = {}
for i, lua in ipairs { { "LUA54", "lua5.4", "5.4" }, { "LUAJIT", "luajit", "luajit" } } do
  local cpath = scripts.quote(("%s/build/%s/?.so;;"):format(scripts.root, lua[3]))
  fixture.LUAS[i] = ("env LUA_CPATH=%s %s"):format(cpath, os.getenv(lua[1]) or lua[2])
end

--- For before_each. The store's clock starts at the system's, which commands use.
function fixture.begin()
  support.now = os.time() * 1000
  fixture.store = jobs.begin()
  fixture.path, fixture.directory = jobs.path, jobs.path:match "^(.*)/"
  assert(fixture.store:delete_topic "t")
  return fixture.store
end

--- Returns what the jobs of this process have logged since the last call.
function fixture.take_log()
  local log = jobs.log
  jobs.log = ""
  return log
end

--- A text that is the same for equal values, on every Lua.
function fixture.canonical(value)
  if type(value) == "number" then return ("%.17g"):format(value) end
  if type(value) == "string" then
    return value:gsub("%W", function(c) return "_" .. c:byte() end) .. "'"
  end
  if type(value) == "userdata" then return "null" end
  if type(value) ~= "table" then return tostring(value) end
  local parts = {}
  for name, item in pairs(value) do
    parts[#parts + 1] = tostring(name) .. "=" .. fixture.canonical(item)
  end
  table.sort(parts)
  return "{" .. table.concat(parts, ",") .. "}"
end

-- ---- tables ----

--- Writes rows as JSON. `false` deletes one.
function fixture.put(name, rows)
  local tbl = assert(fixture.store:kv(name, { format = "json" }))
  for key, row in pairs(rows) do
    if row then assert(tbl:put(key, row)) else assert(tbl:delete(key)) end
  end
  assert(tbl:close())
end

local function read(name, options, prefix)
  assert(fixture.store:topic(name))
  local tbl, rows = assert(fixture.store:kv(name, options)), {}
  for key, row in tbl:range { prefix = prefix } do rows[key:sub(#(prefix or "") + 1)] = row end
  assert(tbl:close())
  return rows
end

function fixture.rows(name, key_format)
  return read(name, { format = "json", key_format = key_format })
end

--- The rows that a consumer of a view's topic ends up with. It gets them even if reads raise.
function fixture.consumed(name)
  local rows = {}
  for _, key, text in assert(fixture.store:topic(name)):records() do
    rows[key] = text and cjson.decode(text)
  end
  return rows
end

--- The keys of those rows, sorted, in one text.
function fixture.consumed_keys(name)
  return table.concat(check.sorted_keys(fixture.consumed(name)), " ")
end

--- Calls a method of a new handle, which remembers nothing, like one in a new worker.
function fixture.call(name, method, ...)
  local tbl = assert(fixture.store:kv(name, { format = "json" }))
  local ok, result = pcall(tbl[method], tbl, ...)
  assert(tbl:close())
  if not ok then error(result, 0) end
  return result
end

function fixture.get(name, key) return fixture.call(name, "get", key) end

function fixture.is_ready(name) return fixture.call(name, "ready") end

--- Checks that a call raises the error of a view that cannot be read.
function fixture.raises(pattern, f, ...)
  local ok, raised = pcall(f, ...)
  if ok then error("the read has succeeded", 2) end
  local is_expected = type(raised) == "table" and raised.code == "script"
  if not (is_expected and raised.message:find(pattern)) then error(tostring(raised), 2) end
end

--- The messages of a view's failures, by "row/KEY" or "group/KEY".
function fixture.failures(name) return read(name .. ".memo", nil, "failed/") end

-- ---- jobs ----

--- Without a `schema`, each start rebuilds the views.
function fixture.script(views, schema, group)
  return { group = group or "g", format = "json", schema = schema, views = views }
end

--- Returns the job's stats once its views are current, or its failure.
fixture.drain = jobs.drain

fixture.fails = jobs.fails

function fixture.build(views, schema) return assert(jobs.drain(fixture.script(views, schema))) end

--- Like `build`, but `wait` must return an error of a view. Returns the job's stats.
function fixture.build_failing(pattern, views, schema, options)
  local job = assert(fixture.store:job(fixture.script(views, schema), options))
  local done, message, code = job:wait(60000)
  local stats = job:stats()
  assert(job:close())
  if done then error("no view fails", 2) end
  if code ~= "script" or not message:find(pattern) then error(code .. ": " .. message, 2) end
  return stats
end

--- Writes views.lua, a script of the group g with these entries, and returns its path.
function fixture.write_script(entries)
  local path = fixture.directory .. "/views.lua"
  disk.write(path, ('return { group = "g", format = "json", views = { %s } }'):format(entries))
  return path
end

--- Runs a command on the store, and returns its stdout, its stderr and its exit status.
function fixture.sediment(command, ...)
  return scripts.sediment(fixture.directory, command, "--store", "store", ...)
end

return fixture
