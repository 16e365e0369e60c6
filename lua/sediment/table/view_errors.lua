-- Reads the errors of a failing view from its memo. job/view/readiness.lua saves them.
local Scheduler = require "sediment.scheduler"
local core = require "sediment.core"
local memo = require "sediment.metadata.memo_keys"

local view_errors = {}

local MEMO_OPTIONS = { shared = true, ordered = true, cache_bytes = 0 }
local UNREADABLE = "view %s fails, and its memo cannot be read"

--- Returns a view's memo, or nil if that cannot be opened. The table stays open with the store. It
--- never yields, so this works in every phase of nginx.
---@param store any a local store
---@param name string the view's
---@return table?
function view_errors.open_memo(store, name)
  local life = core.life(store)
  life.memos = life.memos or {}
  local notes = life.memos[name]
  local is_current = notes and notes.source == notes.map and notes.log.is_current(notes.map)
  if is_current or (notes and notes:update()) then return notes end
  if notes then notes:close() end -- The topic may have been recreated.
  life.memos[name] = store:table(name .. memo.SUFFIX, MEMO_OPTIONS, Scheduler.blocking)
  return life.memos[name]
end

--- Returns the error of a read, or nil.
---@param store any a local store
---@param name string of a view with the status `failing`
---@param key? string|false as for view_status.error_of
---@return string?
function view_errors.find(store, name, key)
  local notes = view_errors.open_memo(store, name)
  -- A memo that was deleted is created empty.
  if not (notes and notes:get(memo.VERSION)) then return UNREADABLE:format(name) end
  local scope, message = (notes:get(memo.ERROR) or ""):match "^(%l+) (.*)"
  if scope ~= "rows" or key == nil then return message end
  return key and notes:get(memo.RAISING .. "row/" .. key) or nil
end

return view_errors
