-- The method table, and how the library loads.
local disk = require "disk"
local rows = require "sediment.api.methods"
local scripts = require "scripts"
local sediment = require "sediment"
local support = require "support"

local function names_of(class)
  local names = {}
  for name, value in pairs(class) do
    if type(value) == "function" and not name:find "^__" then names[name] = true end
  end
  return names
end

local function run(text)
  local file = support.foreign() .. "script.lua"
  disk.write(file, text)
  return (scripts.shell(("%s %s 2>&1"):format(disk.lua(), file)))
end

describe("the method table", function()
  after_each(support.cleanup)

  local declared = { store = {}, topic = {}, consumer = {} }
  for _, row in ipairs(rows) do declared[row[1]][row[2]] = true end
  local Consumer = require("sediment.consumer.class").class

  for backend, module in pairs { ["local"] = "sediment.api.local", cluster = "sediment.kafka" } do
    for _, variant in ipairs { "plain", "scheduled" } do
      it(("has exactly the methods of the %s %s variant"):format(variant, backend), function()
        local found, api = pcall(require, module)
        if not found then return pending "needs librdkafka" end
        for kind, names in pairs(declared) do
          assert.same(names, names_of(api[variant][kind] or Consumer), kind)
        end
      end)
    end
  end

  it("has every method of the C module, and each is documented", function()
    local manual = require("manual").reference()
    for kind, names in pairs(declared) do
      for name in pairs(require("sediment.core")[kind] or {}) do assert(names[name], name) end
      for name in pairs(names) do
        assert(manual:find(("\n## %s:%s\n"):format(kind, name), 1, true), kind .. ":" .. name)
      end
    end
  end)

  it("gives each method a cost", function()
    for _, row in ipairs(rows) do
      assert(({ short = 1, wait = 1, work = 1 })[row.cost], row[2])
    end
  end)

  it("is not needed for the time", function()
    assert.is_true(math.abs(sediment.now() / 1000 - os.time()) < 600)
  end)
end)

describe("loading", function()
  after_each(support.cleanup)

  it("a module changes no other module", function()
    assert.equal("unchanged\n", run [[
      local seen = {}
      local function remember(name, value)
        if type(value) ~= "table" or seen[value] or value == _G then return end
        seen[value] = { name = name, fields = {} }
        for key, field in pairs(value) do
          seen[value].fields[key] = field
          remember(name .. "." .. tostring(key), field)
        end
      end
      local function compare(module)
        for value, was in pairs(seen) do
          for _, side in ipairs { value, was.fields } do
            for key in pairs(side) do
              if rawget(value, key) ~= was.fields[key] then print(module, was.name, key) end
            end
          end
        end
      end
      for _, name in ipairs { "ngx.semaphore", "resty.core.base", "ffi" } do
        package.preload[name] = package.preload[name] or function() return {} end
      end
      ngx = { worker = {}, config = {}, log = print, get_phase = function() return "init" end }
      local plain_require = require
      function require(name)
        if package.loaded[name] then return package.loaded[name] end
        local module = plain_require(name)
        compare(name)
        if name:find "sediment" then remember(name, module) end
        return module
      end
      require "sediment"
      require "resty.sediment"
      pcall(require, "sediment.kafka")
      local deferred = {}
      for name in pairs(package.preload) do deferred[#deferred + 1] = name end
      table.sort(deferred, function(a, b) return a > b end) -- A part precedes its directory's init.
      for _, name in ipairs(deferred) do
        if name:find "^sediment" and not name:find "agent" then require(name) end
      end
      print "unchanged"
    ]])
  end)

  it("sediment loads all that a local store needs", function()
    assert.equal("ok\n", run(([[
      local sediment = require "sediment"
      package.path, package.cpath = "", ""
      local store = assert(sediment.open(%q, { scheduler = { wait = error, spawn = print } }))
      local topic = assert(store:topic("t", { cleanup_policy = "compact" }))
      assert(topic:append_async("k", "1", { sync = true }):wait())
      assert(store:table("t", { shared = true, format = "json" }):get "k" == 1)
      assert(store:table("t", { snapshot = true }):snapshot())
      assert(store:consumer { group = "g", topics = { "t" } }:poll())
      assert(store:metrics() and store:maintain() and store:groups() and store:events())
      assert(topic:explain() and topic:erase "k" and store:close())
      print "ok"
    ]]):format(support.path())))
  end)
end)
