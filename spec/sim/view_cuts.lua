-- The states that the inputs of the shop have had between transactions, for views.lua. Consistent
-- views must equal their function of one of those states.
local shop = require "shop"

local Cuts = {}
Cuts.__index = Cuts

-- A power failure leaves a gap, so the end of a log does not show which records have survived.
local function last_offsets(store)
  local offsets = {}
  for _, name in ipairs { "orders", "customers" } do
    local topic = assert(store:topic(name))
    for p = 0, topic:partitions() - 1 do
      for offset in topic:records { partition = p } do offsets[name .. p] = offset end
    end
  end
  return offsets
end

local function is_within(cut, offsets)
  for name, offset in pairs(cut.offsets) do
    if offset > (offsets[name] or -1) then return false end
  end
  return true
end

--- Takes over those `earlier` cuts whose records the store still has. So views that are ahead of
--- their inputs match no cut.
function Cuts.new(store, earlier)
  local self, offsets = setmetatable({ store = store }, Cuts), last_offsets(store)
  for _, cut in ipairs(earlier or {}) do
    if is_within(cut, offsets) then self[#self + 1] = cut end
  end
  self:add()
  return self
end

--- Call it after the inputs have changed.
function Cuts:add()
  self[#self + 1] = { offsets = last_offsets(self.store), rows = shop.rows(self.store) }
end

--- Returns whether the views are reported as consistent, and raises an error if that is untrue for
--- all of those versions of the script.
function Cuts:check(...)
  local views = (self.store:group "shop" or {}).views
  if not (views and views.consistent_since) then return false end
  local found = shop.shown_views(self.store)
  for i = #self, 1, -1 do
    for _, version in ipairs { ... } do
      self[i][version] = self[i][version] or shop.shown_model(self[i].rows, version)
      if self[i][version] == found then return true end
    end
  end
  error("the views are reported as consistent, but equal no cut of the inputs", 2)
end

return Cuts
