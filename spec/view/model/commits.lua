-- Describes the views after each commit of a job in this process.
local Output = require "sediment.job.output"
local canonical = require("view.fixture").canonical
local cjson = require "cjson"
local scripts = require "view.model.scripts"

local commits = {}

--- Returns the canonical values of a view.
function commits.contents(store, name)
  local tbl, found = assert(store:kv(name)), {}
  for key, text in tbl:pairs() do
    local is_json, value = pcall(cjson.decode, text)
    found[key] = is_json and canonical(value) or text
  end
  assert(tbl:close())
  return found
end

--- Returns the group's `consistent_since` as `since`, and the `views` if it is set.
function commits.describe(store, group)
  local since, views = assert(store:group(group)).views.consistent_since, {}
  for _, name in ipairs(since and scripts.VIEWS or {}) do
    views[name] = store:topic(name) and commits.contents(store, name) or {}
  end
  return { since = since, views = views }
end

--- Calls `f` after each commit, until the returned function is called.
function commits.watch(f)
  local transact = Output.transact
  function Output.transact(...)
    transact(...)
    f()
  end
  return function() Output.transact = transact end
end

return commits
