-- The cases in which a mirror stops until the option `accept` has their code.
--
-- A session notes the cases that it finds, and checks them before it commits what follows from
-- them. The code is a digest of those cases. It is the same at each start until they are accepted,
-- and a later case has another one, so an option that is left in a program accepts nothing more.
local core = require "sediment.core"
local errors = require "sediment.base.errors"

local stops = {}

local CODE_DIGITS = 8
local CASES = {
  store = {
    cause = "the source is another store than the one that topic '%s' of the target was mirrored "
      .. "from, as after the loss of a disk",
    undoing = "Mirror from the earlier store again. If that is lost, first copy the keys that you "
      .. "need back from the target",
    effect = "send this source and delete the keys that it lacks",
  },
  sent = {
    cause = "topic '%s' of the target already has this source's records under another source id",
    undoing = "Use the source id '%s' again",
    effect = "send the records a second time",
  },
  events = {
    cause = "the source has deleted events that topic '%s' of the target needs",
    undoing = "Delete the source's topic, and let the connector take a new snapshot",
    effect = "continue with rows that may be missing or outdated",
  },
  snapshot = {
    cause = "the source was recreated and has no snapshot, so topic '%s' of the target may lack "
      .. "changes",
    undoing = "Let the connector take a snapshot, or mirror flattened rows to a new topic",
    effect = "continue with rows that may be missing or outdated",
  },
}
local WAY_ON = '%s. To %s, pass --accept %s (in Lua, accept = "%s")'

---@class sediment.mirror.stop
---@field name "store"|"sent"|"events"|"snapshot"
---@field detail string tells it from a later case of that name; for "sent", the other source id

---@param session sediment.mirror.session
---@param name "store"|"sent"|"events"|"snapshot"
---@param detail string
function stops.note(session, name, detail)
  table.insert(session.stops, { name = name, detail = detail })
end

local function code_of(session, found)
  local source, target = session.source, session.target
  local words = { source.store_id, source.topic_id or "", target.key, target.topic_id or "" }
  for _, stop in ipairs(found) do table.insert(words, stop.name .. "=" .. stop.detail) end
  return core.digest("", { { key = table.concat(words, " ") } }):sub(1, CODE_DIGITS)
end

--- Stops the mirror if it has noted a case that the option does not accept.
---@param session sediment.mirror.session
function stops.check(session)
  local found = session.stops
  if not found[1] then return end
  session.stops = {}
  local causes, remedies, effects = {}, {}, {}
  for i, stop in ipairs(found) do
    local case = CASES[stop.name]
    causes[i], effects[i] = case.cause:format(session.target.name), case.effect
    remedies[i] = causes[i] .. ". " .. case.undoing:format(stop.detail)
  end
  local code = code_of(session, found)
  if session.settings.accept == code then
    table.insert(session.notices, "accepted that " .. table.concat(causes, ", and that "))
    return
  end
  session.is_fatal = true
  local problem, effect = table.concat(remedies, ". Also, "), table.concat(effects, ", and to ")
  errors.fail("policy", WAY_ON, problem, effect, code, code)
end

return stops
