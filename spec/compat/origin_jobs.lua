-- The scripts of write_origins.lua and origins_spec.lua. Each has a group of its name.
local jobs = {}

local function count(tbl, key) assert(tbl:incr(key, 1, { init = 0 })) end

local function counter(name)
  return {
    group = name, topics = { "t" }, tables = { [name] = {} }, commit_every = 1,
    on_record = function(_, db) count(db[name], "records") end,
  }
end

function jobs.loaded() return counter "loaded" end

--- Only its table "days" has rows of a hook.
function jobs.hooked(keeps_days)
  local script = counter "hooked"
  script.tables.days = { keep = keeps_days }
  function script.on_done(db) assert(db.days:put("monday", "1") and db.days:put("tuesday", "1")) end
  return script
end

function jobs.current()
  local script = counter "current"
  script.rebuild = false
  return script
end

function jobs.checkpointed()
  return {
    group = "checkpointed", topics = { "t" }, checkpoint = true, rebuild = false,
    on_record = function(_, state) state.records = (state.records or 0) + 1 end,
  }
end

function jobs.refilling(failing_key)
  local script = counter "refilling"
  function script.on_record(record, db)
    assert(record.key ~= failing_key)
    count(db.refilling, "records")
  end
  return script
end

--- It writes its table "added", if it has that, only for the key w.
function jobs.exempt(has_table)
  local script = counter "exempt"
  script.tables.added = has_table and {} or nil
  function script.on_record(record, db) count(record.key == "w" and db.added or db.exempt, "k") end
  return script
end

return jobs
