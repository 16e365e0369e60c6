-- Describes the views after each commit of a job in this process.
local Output = require "sediment.job.output"
local canonical = require("view.fixture").canonical
local cjson = require "cjson"
local memo = require "sediment.metadata.memo_keys"
local scripts = require "view.model.scripts"

local commits = {}

--- Returns the canonical values of a view.
function commits.contents(store, name)
  local tbl, found = assert(store:kv(name)), {}
  tbl.is_unchecked = true -- The model compares what is stored, even while reads raise.
  for key, text in tbl:pairs() do
    local is_json, value = pcall(cjson.decode, text)
    found[key] = is_json and canonical(value) or text
  end
  assert(tbl:close())
  return found
end

--- Returns the group's `consistent_since` as `since`, and the `views` if it is set. A commit with
--- an error has none, since rows may have kept their old results.
function commits.describe(store, group)
  local since, views = assert(store:group(group)).views.consistent_since, {}
  for _, name in ipairs(since and scripts.VIEWS or {}) do
    local notes = store:topic(name .. memo.SUFFIX) and assert(store:kv(name .. memo.SUFFIX))
    local has_error = notes and notes:get(memo.ERROR)
    assert(not notes or notes:close())
    if has_error then return { since = since } end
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
