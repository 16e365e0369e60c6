-- A store that has crashed under an emulator of the other architecture, which shares the boot.
local disk = require "disk"
local sediment = require "sediment"
local support = require "support"

local NAME_AT = 48 -- csrc/log/FORMAT.md
local OTHER = { ["MUTEX:48"] = "mutex-40", ["mutex-40"] = "MUTEX:48" }

describe("a crashed store with foreign control pages", function()
  after_each(support.cleanup)

  it("hides no transaction from a reader", function()
    local path = support.path()
    support.launch(support.foreign() .. "writer.lua", [[
      local store = assert(require("sediment").open(arg[1]))
      local topic = assert(store:topic("t", {}))
      assert(store:transaction(function(tx) tx:append(topic, "k", "v") end, { sync = true }))
      os.exit(0)
    ]], path):read "*a"
    for _, file in ipairs { "/sediment.control", "/t-0/sediment.control" } do
      local page = disk.read(path .. file)
      local other = OTHER[page:sub(NAME_AT + 1, NAME_AT + 8)]
      disk.write(path .. file, page:sub(1, NAME_AT) .. other .. page:sub(NAME_AT + 9))
    end
    assert.equal("busy", select(3, sediment.open(path, { readonly = true })))
    assert.equal("k=v", support.words(support.open(path):topic("t"):records()))
  end)
end)
