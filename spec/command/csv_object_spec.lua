-- The JSON object that `load` and `produce` store for a row of CSV.
local json = require "sediment.command.terminal.json"
local loads = require "loads"
local support = require "support"

describe("a row as a JSON object", function()
  before_each(loads.begin)
  after_each(support.cleanup)

  it("quotes its fields as the command's other output does", function()
    local fields = { "é", "\194\128", "\240\159\152\128", ("\1"):rep(680), ("é\n"):rep(5000) }
    for byte = 0, 127 do fields[#fields + 1] = string.char(byte) end
    local lines, expected = { "id,a" }, {}
    for i, field in ipairs(fields) do
      lines[i + 1] = ("k%03d"):format(i) .. ',"' .. field:gsub('"', '""') .. '"'
      expected[i] = ('{"id":"k%03d","a":'):format(i) .. json.quote(field) .. "}"
    end
    loads.ok(table.concat(lines, "\n") .. "\n", "--key=id")
    assert.equal(table.concat(expected, " "), loads.rows())
  end)

  it("omits an empty field only if its column has no name", function()
    loads.ok("id,,b\nk,,\nl,x,\n", "--key=id")
    assert.equal('{"id":"k","b":""} {"id":"l","column2":"x","b":""}', loads.rows())
  end)
end)
