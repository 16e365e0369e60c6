local commands = require "commands"
local scripts = require "scripts"
local support = require "support"

describe("sediment erase of a window's topic", function()
  after_each(support.cleanup)

  it("names keys as in any other topic", function()
    local directory, store = commands.begin()
    local input = assert(store:topic("in", {}))
    assert(input:append("ana", "SECRET") and input:append('{"id":1}', "SECRET"))
    commands.write([[local window
      return { topics = { "in" }, exactly_once = true, checkpoint = false,
        init = function(_, own)
          window = own:window("w", { size_ms = "1d", grace_ms = 0, on_close = print })
        end,
        on_record = function(r) window:add(r.key, r, function() return r.value end) end }]], "j")
    support.succeeded(scripts.sediment(directory, "run", "j", "--store", "store"))
    local function erase(...)
      return scripts.sediment(directory, "erase", "w", "--store", "store", ...)
    end
    assert.matches("^1 value erased", (erase "ana"))
    assert.matches("the topic has it as", (select(2, erase '{"id": 1}')))
    assert.matches("^1 value erased", (erase("1", "--key-format=connect")))
    assert.not_matches("SECRET", support.words(store:topic("w"):records()))
  end)
end)
