-- Writes the manual of a rock, which has no source tree beside it: links to source files become
-- plain names, and the README's table of pages becomes the index.
--     lua tools/rock-manual.lua DIR PAGE...

---@param path string
---@return string
local function read(path)
  local file = assert(io.open(path, "rb"))
  local text = assert(file:read "*a")
  file:close()
  return text
end

---@param name string
---@param text string
local function write(name, text)
  local file = assert(io.open(arg[1] .. "/" .. name, "wb"))
  assert(file:write(text))
  assert(file:close())
end

for i = 2, #arg do
  local text = read(arg[i])
  if arg[i]:find "%.md$" then
    text = text:gsub("%[([^%[%]]*)%]%(%.%./([^)#]*)[^)]*%)", "%1 (`%2` in the source)")
  end
  write(arg[i]:match "[^/]*$", text)
end

local index = { "# Sediment manual", "", "| Page | Contents |", "|---|---|" }
for row in read("README.md"):gmatch "\n(| %[[^\n]*%]%(docs/[^\n]*)" do
  index[#index + 1] = row:gsub("%(docs/", "(")
end
write("README.md", table.concat(index, "\n") .. "\n")
