-- The options --ttl and --delay.
local core = require "sediment.core"
local text = require "sediment.command.terminal.text"

local ttl = {}

---@param name string
---@param to_ms fun(word: string): integer?, string?
---@return fun(command: table, description: string)
local function definer(name, to_ms)
  local function convert(word)
    local ms, problem = to_ms(word)
    if ms then return word end
    -- The remedies that are for Lua do not apply.
    problem = (problem or "too long"):gsub("; false.*", ""):gsub("; for computed.*", "")
    return nil, ("--%s '%s': %s"):format(name, text.escaped(word), problem)
  end
  return function(command, description)
    command:option("--" .. name, description):argname("DURATION"):convert(convert)
  end
end

--- These set `ttl` and `delay` in the command line, as the library takes them.
ttl.define, ttl.define_delay = definer("ttl", core.ttl_ms), definer("delay", core.delay_ms)

return ttl
