-- A script is a list of steps. As text, each is a line such as "put key=k2 table=shared".
local script = {}

function script.sorted_keys(map)
  local keys = {}
  for key in pairs(map) do keys[#keys + 1] = key end
  table.sort(keys)
  return keys
end

function script.format(steps)
  local lines = {}
  for i, step in ipairs(steps) do
    local words = { step.op }
    for _, name in ipairs(script.sorted_keys(step)) do
      if name ~= "op" then words[#words + 1] = name .. "=" .. tostring(step[name]) end
    end
    lines[i] = table.concat(words, " ") .. "\n"
  end
  return table.concat(lines)
end

--- Ignores blank lines and comments, which start with "#".
function script.parse(text)
  local steps = {}
  for line in text:gsub("#[^\n]*", ""):gmatch "%S[^\n]*" do
    local step = { op = line:match "%S+" }
    for name, value in line:gmatch "(%S+)=(%S+)" do
      step[name] = value == "true" or tonumber(value) or value
    end
    steps[#steps + 1] = step
  end
  return steps
end

local function without_steps(steps, first, count)
  local rest = {}
  for i, step in ipairs(steps) do
    if i < first or i >= first + count then rest[#rest + 1] = step end
  end
  return rest
end

local function without_operation(steps, op)
  local rest = {}
  for _, step in ipairs(steps) do rest[#rest + 1] = step.op ~= op and step or nil end
  return rest
end

--- Removes an argument from one step, or from all if `index` is nil.
local function without_argument(steps, name, index)
  local rest = {}
  for i, step in ipairs(steps) do
    rest[i] = {}
    for key, value in pairs(step) do rest[i][key] = value end
    if i == (index or i) then rest[i][name] = nil end
  end
  return rest
end

--- Removes steps and arguments for as long as `fails(steps)` stays true.
function script.shrink(steps, fails)
  local tried = { [script.format(steps)] = true }
  local function try(candidate)
    local text = script.format(candidate)
    if tried[text] then return false end
    tried[text] = true
    if not fails(candidate) then return false end
    steps = candidate
    return true
  end
  for _, step in ipairs(steps) do try(without_operation(steps, step.op)) end
  repeat
    local before, count = steps, #steps
    repeat
      count = math.ceil(count / 2)
      for first = #steps - count + 1, 1, -math.max(count, 1) do
        try(without_steps(steps, first, count))
      end
    until count <= 1
    for i = 1, #steps do
      for _, name in ipairs(script.sorted_keys(steps[i])) do
        if name ~= "op" and not try(without_argument(steps, name)) then
          try(without_argument(steps, name, i))
        end
      end
    end
  until steps == before
  return steps
end

return script
