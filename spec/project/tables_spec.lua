local backend = require "sediment.table.backend"
local disk = require "disk"
local of = require "state"
local scripts = require "scripts"
local support = require "support"

local SOURCES = scripts.root .. "/lua/sediment/"

describe("the table layer", function()
  after_each(support.cleanup)

  local function lines_with(patterns)
    local found, count = {}, 0
    local command = "cd " .. scripts.quote(SOURCES) .. " && find table* -name '*.lua'"
    local files = assert(io.popen(command))
    for file in files:lines() do
      count = count + 1
      for line in io.lines(SOURCES .. file) do
        for _, pattern in ipairs(patterns) do
          if line:gsub("%-%-.*", ""):find(pattern) then found[#found + 1] = file .. ": " .. line end
        end
      end
    end
    files:close()
    assert.is_true(count > 0)
    return found
  end

  it("never asks which backend it has", function()
    assert.same({}, lines_with {
      "is_local", "is_cluster", "is_remote", "kafka", "sediment%.local", "%)%.__name",
    })
  end)

  it("never decides by the text of a message", function()
    assert.same({}, lines_with {
      "message:find", "message:match", 'message [=~]= "', "raised:find", "raised:match",
      "tostring%(%(%.%.%.%)%):", 'find%W*use after close',
    })
  end)

  it("patches no method into an instance", function()
    assert.same({}, lines_with { "function state[.:]", "function self[.:]" })
    -- That line sets only the fields that a table inherits, none of which is a method.
    assert.same({ "table/class.lua:     rawset(self, name, value)" }, lines_with { "rawset" })
    local fields = require "sediment.table.fields"
    for _, inherited in ipairs { fields.RARE, fields.RARE_SHARED } do
      for name, value in pairs(inherited) do assert.is_not_function(value, name) end
    end
  end)

  for kind, shared in pairs { memory = false, shared = true } do
    it("declares every field of the kind " .. kind, function()
      local source, declared = disk.read(SOURCES .. "table/fields.lua"), {}
      for _, class in ipairs { "fields", kind .. "_fields" } do
        local block = source:match("@class sediment%.table%." .. class .. "(.-)\n\n")
        for name in block:gmatch "@field ([%w_]+)" do declared[name] = true end
      end
      local _, store = of.begin()
      local state = assert(store:table("t", { shared = shared }))
      state:watch()
      assert(state:put("a", "1"))
      for name, value in next, state do
        assert(declared[name], name .. " is not declared")
        assert(type(value) ~= "function", name .. " belongs in the class")
      end
    end)
  end

  it("rejects an incomplete log adapter", function()
    local _, store = of.begin()
    local log = assert(store:table "t").log
    for _, name in ipairs { "cut", "append", "pins_topic", "snapshot_open" } do
      local lacking = setmetatable({ [name] = 0 }, { __index = log })
      assert.error_matches(function() backend.check(lacking, { snapshot_name = "s" }) end,
        "lacks the %a+ " .. name)
    end
  end)
end)
