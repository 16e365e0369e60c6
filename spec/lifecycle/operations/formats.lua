-- Reading a key through named formats, by `sediment get`.
local draw = require "lifecycle.draw"
local model = require "lifecycle.model"

local steps = {}

local function to_hex(bytes)
  return (bytes:gsub(".", function(byte) return ("%02x"):format(byte:byte()) end))
end

local function from_hex(text)
  return text and text:gsub("%x%x", function(pair) return string.char(tonumber(pair, 16)) end)
end

steps.get_by_format = {
  weight = 1,
  draw = function(r) return draw.keyed(r, {}) end,
  run = function(world, step, topic)
    local process = world:start {
      world:executable(), "get", topic.name, to_hex(step.key), "--store=store",
      "--key-format=hex", "--value-format=hex",
    }
    process.request = "sediment get"
    local text = world:finish_command(process, not model.values(topic)[step.key])
    model.check_key(topic, "sediment get with formats", step.key, model.decode(from_hex(text)))
  end,
}

return { steps = steps, to_hex = to_hex }
