-- What to say about a topic that holds a shared dict. Other readers see the dict's encoded values,
-- so they warn of such a topic, and `sediment put` rejects it.
local topic_kind = require "sediment.topic.kind"

local dict_topic = {}

local EXPIRED = "warning: the topic holds a shared dict, in which key '%s' has expired; read it "
  .. "with resty.sediment.dict"

local REJECTED = "topic '%s': it holds a shared dict, whose values are encoded and outlive their "
  .. "expiry; use resty.sediment.dict"

--- Rejects a dict's topic, for a caller that would take its encoded values for its own.
---@param name string
---@param topic? sediment.topic nil if it does not exist
---@param option? string with which that caller works on the encoding on purpose
---@return true?, string? message, string? code
function dict_topic.check_not_dict(name, topic, option)
  if not topic or topic_kind.of(topic) ~= "dict" then return true end
  local advice = option and (", or pass %s for its bytes"):format(option) or ""
  return nil, REJECTED:format(name) .. advice, "policy"
end

--- Returns a warning if the dict hides this value, which its record keeps for get_stale.
---@param key string
---@param value string of a dict's topic
---@param now integer
---@return string?
function dict_topic.warning(key, value, now)
  local expires = tonumber(value:match "^[snbl]:(%d+):" or "0")
  if expires == 0 or expires > now then return nil end
  return EXPIRED:format(key)
end

return dict_topic
