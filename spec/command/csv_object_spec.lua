-- The JSON object that `produce` stores for a row of CSV.
local core = require "sediment.core"
local json = require "sediment.command.terminal.json"

describe("a row as a JSON object", function()
  local function object(row, optional)
    local options = { members = { '"a":', '"b":' }, optional = optional, markers = {} }
    return core.csv_columns(options):object(row, nil, 1)
  end

  it("quotes its fields as the command's other output does", function()
    local fields = { "é", "\194\128", "\240\159\152\128", ("\1"):rep(680), ("é\n"):rep(5000) }
    for byte = 0, 127 do fields[#fields + 1] = string.char(byte) end
    for _, field in ipairs(fields) do
      local expected = '{"a":' .. json.quote(field) .. ',"b":' .. json.quote(field) .. "}"
      assert.equal(expected, object({ field, field }, {}))
    end
  end)

  it("omits an empty field only if its column has no name", function()
    assert.equal('{"b":""}', object({ "", "" }, { true, false }))
    assert.equal('{"a":"1"}', object({ "1", "" }, { true, true }))
  end)
end)
