-- No kind of installation guarantees lua-cjson, so JSON must work the same without it.
local disk = require "disk"
local scripts = require "scripts"

local WITHOUT_CJSON = 'package.preload.cjson = function() error "not installed" end\n'

local function run(program)
  local directory = scripts.directory()
  disk.write(directory .. "/program.lua", program)
  local output, status = scripts.run(directory, "program.lua")
  scripts.remove(directory)
  assert.equal(0, status, output)
  return output
end

describe("without lua-cjson,", function()
  it("tables read, write and reject the same values", function()
    local program = [=[
      local sediment = require "sediment"
      local store = assert(sediment.open "store")
      local raw, opened = assert(store:kv "t"), nil
      for _, method in ipairs { "kv", "table" } do
        for _, text in ipairs {
          '[null,[],{},"a/b",1.50,-0,1e400,18446744073709551615,1e-99999999999]', "1e22", "null",
          "[0x10]", "[+1]", "[-Infinity]", "[1.5.5]", "[-]", "[0b1]", "1",
        } do
          assert(raw:put("k", text))
          print(pcall(function()
            local t = assert(store[method](store, "t", { format = "json" }))
            opened = t
            assert(t:put("k", (t:get "k")))
          end), (raw:get "k"))
          opened:close()
        end
        local t = assert(store[method](store, "t", { format = "json" }))
        print(pcall(t.put, t, "holes", { 1, nil, 3 }), (raw:get "holes"))
        for _, value in ipairs { 0 / 0, math.huge, print, io.stdout, sediment.null } do
          print(pcall(t.put, t, "k", { value }), (raw:get "k"))
        end
        t:close()
      end]=]
    local output = run(WITHOUT_CJSON .. program)
    assert.matches('^true\t%[null,%[%],{},"a/b",1.50,', output)
    assert.matches("false\t1\ntrue\t%[null%]\n$", output)
    assert.equal(run(program), output)
    for _, substitute in ipairs { "{}", 'require "cjson.safe"' } do
      assert.equal(output, run(("package.loaded.cjson = %s\n"):format(substitute) .. program))
    end
  end)

  it("nothing searches for it", function()
    assert.equal("0\n", run [[
      local searches = 0
      package.preload.cjson = function() searches = searches + 1 end
      local store = assert(require("sediment").open "store")
      assert(store:kv("t", { format = "json" }):put("k", { {}, setmetatable({}, {}) }))
      local function same(value) return value end
      for _ = 1, 2 do
        local t = assert(store:table("t", { format = "connect", snapshot = true, decode = same }))
        assert(t:get "k" and t:snapshot())
      end
      print(searches)]])
  end)

  it("a view is built, and no module takes the library's name", function()
    assert.matches("%[2.5,null%]\tfalse\n", run(WITHOUT_CJSON .. [[
      local sediment = require "sediment"
      local store = assert(sediment.open "store")
      assert(store:kv("rows"):put("k", '{"n":2.5}'))
      local function map(row) return { row.n, sediment.null } end
      local views = { v = { from = "rows", map = map } }
      local job = assert(store:job { group = "g", format = "json", views = views })
      assert(job:wait(60000))
      job:close()
      print(store:kv("v"):get "k", (pcall(require, "cjson")))]]))
  end)
end)

it("sediment.null is the null of lua-cjson", function()
  assert.equal(require("cjson").null, require("sediment").null)
end)
