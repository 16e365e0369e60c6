-- Encodes the requests and replies of worker processes as one line of Lua each.
local wire = {}

function wire.encode(value)
  if type(value) == "string" then return (("%q"):format(value):gsub("\n", "n")) end
  if type(value) == "number" then return ("%.17g"):format(value) end
  if type(value) ~= "table" then return tostring(value) end
  local fields = {}
  for key, item in pairs(value) do
    fields[#fields + 1] = "[" .. wire.encode(key) .. "]=" .. wire.encode(item)
  end
  return "{" .. table.concat(fields, ",") .. "}"
end

function wire.decode(line) return assert(load("return " .. line))() end

return wire
