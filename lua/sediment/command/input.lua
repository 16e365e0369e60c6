-- Reads the text files that a command is given. Each kind has a size limit, because a path may
-- name a device, a pipe or a data file by mistake.
local input = {}

local CHUNK = 64 * 1024
local LIMITS = {
  ["script or topics file"] = 16 * 1024 * 1024,
  ["policy script"] = 64 * 1024,
  ["client config"] = 1024 * 1024,
}

---@param path string
---@param kind "script or topics file"|"policy script"|"client config"
---@return string? text without a byte order mark
---@return string? message
function input.read(path, kind)
  local file, message = io.open(path, "rb")
  if not file then return nil, message end
  local chunks, size, limit = {}, 0, LIMITS[kind]
  repeat
    local chunk
    chunk, message = file:read(CHUNK)
    chunks[#chunks + 1], size = chunk, size + #(chunk or "")
  until not chunk or size > limit
  file:close()
  if message then return nil, path .. ": " .. message end
  if size > limit then
    return nil, ("%s is too large: the limit for a %s is %d bytes"):format(path, kind, limit)
  end
  local text = table.concat(chunks)
  if text:find "^\255\254" or text:find "^\254\255" then
    return nil, path .. " is encoded as UTF-16; save it as UTF-8"
  end
  return text:find "^\239\187\191" and text:sub(4) or text
end

return input
