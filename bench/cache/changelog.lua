-- The changelog that every side reads: keys of 16 bytes, and JSON values of 100. A third of its
-- records are superseded, and 5% are tombstones. It is not compacted.
local changelog = {}

local VALUE = '{"id":%d,"name":"n%09d","score":%d,"country":"PT","active":true,"note":"note-%09d"}'

---@param number integer
---@return string
function changelog.key(number) return ("user:%011d"):format(number) end

---@param number integer
---@param version integer
---@return string
local function value(number, version)
  return VALUE:format(1000000 + number % 9000000, number * 79 % 1000000000, 1000 + version, number)
end

local function overwrites_of(keys) return math.floor(keys * 0.46) end

--- Returns the value that a live key has in the end.
---@param number integer from 1 to `keys`
---@param keys integer
---@return string
function changelog.last_value(number, keys)
  return value(number, number <= overwrites_of(keys) and 1 or 0)
end

-- Calls `f` with the numbers from 1 to `count`, in an order that is the same on every Lua.
local function shuffled(count, f)
  local numbers, seed = {}, count
  for i = 1, count do
    seed = seed * 48271 % 2147483647
    local other = seed % i + 1
    numbers[i] = numbers[other]
    numbers[other] = i
  end
  for i = 1, count do f(numbers[i]) end
end

--- Calls `emit` for each record. The numbers from 1 to `keys` are live afterwards.
---@param keys integer
---@param emit fun(key: string, value: string?)
function changelog.generate(keys, emit)
  local deletions, key = math.floor(keys * 0.08), changelog.key
  shuffled(keys + deletions, function(n) emit(key(n), value(n, 0)) end)
  shuffled(overwrites_of(keys), function(n) emit(key(n), value(n, 1)) end)
  shuffled(deletions, function(n) emit(key(keys + n), nil) end)
end

--- Calls `f` with each live key's number, in a random order.
changelog.each_live = shuffled

return changelog
