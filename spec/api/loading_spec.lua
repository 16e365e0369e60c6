local scripts = require "scripts"

describe("loading in the wrong environment", function()
  local function load_error(path, globals)
    local environment = setmetatable(globals, { __index = _G })
    environment._G = environment
    local ok, message = pcall(assert(loadfile(scripts.root .. path, "t", environment)))
    assert.is_false(ok)
    return message
  end

  it("names the supported Lua versions", function()
    local message = load_error("/lua/sediment/init.lua", { _VERSION = "Lua 5.2" })
    assert.matches("needs Lua 5.3, 5.4, 5.5 or LuaJIT; this is Lua 5.2", message, 1, true)
  end)

  it("says that resty.sediment needs nginx", function()
    assert.matches("works only in nginx", load_error("/lua/resty/sediment.lua", { ngx = false }))
  end)
end)
