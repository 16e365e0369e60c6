-- The marker file of a topic that holds a shared dict (csrc/store/FORMAT.md). Other readers see the
-- dict's encoded values, so they warn of such a topic, and `sediment put` rejects it.
local core = require "sediment.core"

local dict_topic = {}

local EXPIRED = "warning: the topic holds a shared dict, in which key '%s' has expired; read it "
  .. "with resty.sediment.dict"

dict_topic.ADVICE = "it holds a shared dict, whose values are encoded and outlive their expiry; "
  .. "use resty.sediment.dict"

local function hash(text) return core.digest("", { { key = text } }, false) end

local function file_of(name) return "sediment.dict-" .. hash(name) end

local function text_of(topic) return "sediment-dict 1 " .. hash(core.topic_id(topic)) .. "\n" end

---@param store any the userdata of a local store
---@param name string
---@param topic any
---@return boolean
function dict_topic.is_marked(store, name, topic)
  local text = core.read_note(store, file_of(name))
  return text ~= nil and text == text_of(topic)
end

--- The same for the topic of any table.
---@param tbl table
---@return boolean
function dict_topic.is_read_by(tbl)
  return not tbl.log.waits_on_network and dict_topic.is_marked(tbl.store, tbl.name, tbl.topic)
end

--- The dict itself does not need the marker, so a failure is ignored. The next open tries again.
---@param tbl table the dict's
function dict_topic.mark(tbl)
  if dict_topic.is_read_by(tbl) then return end
  core.write_note(tbl.store, file_of(tbl.name), text_of(tbl.topic))
end

--- Returns a warning if the dict hides this value, which its record keeps for get_stale.
---@param key string
---@param value string of a marked topic
---@param now integer
---@return string?
function dict_topic.warning(key, value, now)
  local expires = tonumber(value:match "^[snbl]:(%d+):" or "0")
  if expires == 0 or expires > now then return nil end
  return EXPIRED:format(key)
end

return dict_topic
