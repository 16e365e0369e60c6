-- The states of the inputs that a job may have seen, none of which splits a transaction. Each
-- consistent commit must equal the oracle at one of them, and at none before its predecessor's.
local oracle = require "view.model.oracle"
local scripts = require "view.model.scripts"

local Cuts = {}
Cuts.__index = Cuts

function Cuts.new() return setmetatable({ first = 1 }, Cuts) end

function Cuts:add(rows)
  local cut = {}
  for name, by_key in pairs(rows) do
    cut[name] = {}
    for key, row in pairs(by_key) do cut[name][key] = row end
  end
  self[#self + 1] = cut
end

--- Describes a key whose values differ, if there is one.
function Cuts.difference(expected, found)
  for _, side in ipairs { expected, found } do
    for key in pairs(side) do
      if expected[key] ~= found[key] then
        local message = "key %q: expected %s, got %s"
        return message:format(key, tostring(expected[key]), tostring(found[key]))
      end
    end
  end
end

local function difference_at(cut, choice, views)
  cut[choice] = cut[choice] or oracle(cut, choice)
  for _, name in ipairs(scripts.VIEWS) do
    local difference = Cuts.difference(cut[choice][name].values, views[name])
    if difference then return ("view %s of %s, %s"):format(name, choice, difference) end
  end
end

function Cuts:check(choice, views)
  for i = self.first, #self do
    self.first = i
    if not difference_at(self[i], choice, views) then return end
  end
  local difference = difference_at(self[#self], choice, views)
  error("a consistent commit equals no cut; at the last cut, " .. difference, 0)
end

return Cuts
