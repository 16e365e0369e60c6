-- A word without quotes is nil to Lua; in a declaration that must not mean "use the default".
local commands = require "commands"
local scripts = require "scripts"
local support = require "support"

describe("an undefined word", function()
  local directory, store
  before_each(function() directory, store = commands.begin() end)
  after_each(function() support.cleanup() end)

  local function apply(source)
    commands.write(source)
    return scripts.sediment(directory, "apply", "s.lua", "--store", "store")
  end

  for source, word in pairs {
    ["return { a = { cleanup_policy = compact } } -- compact or not"] = "compact",
    ["return { a = { cleanup_policy = 'compact', delete } }"] = "delete",
    ["return { a = { cleanup_policy = true and compact or 'delete' } }"] = "compact",
    ["return { a = { retention_ms = math.forever } }"] = "math.forever",
    ["local function f(p) return { retention_ms = p } end return { a = f(never) }"] = "never",
    ["return { a = settings }"] = "settings",
    ["return { a = { partitions = partitions } }"] = "partitions",
    ["return { topics = { a = { ['cleanup.policy'] = compact } } }"] = "compact",
    ["local t = {} for i = 1, 2 do t['a' .. i] = { retention_ms = never } end return t"] = "never",
    ["local n, p = 2, compact return { a = { partitions = n, cleanup_policy = p } }"] = "compact",
    ["local c = { keep = never } return { a = { retention_ms = c.keep } }"] = "never",
    ["local c = {} c.retention_ms = never local t = { a = c } return t"] = "never",
    ["local function f() return never end return { a = { retention_ms = (f()) } }"] = "never",
    ["local c = {} for k, v in pairs { x = 1 } do end c['segment.ms'] = x return { a = c }"] = "x",
    ["local d, c = { segment_ms = x }, {} for k, v in pairs(d) do c[k] = v end return {a=c}"] = "x",
  } do
    it("is an error in the topics file " .. source, function()
      local _, said, status = apply(source)
      assert.matches("s.lua:1: '" .. word .. "' is not defined", said, 1, true)
      assert.same({ 1, {} }, { status, store:topics() })
    end)
  end

  for _, source in ipairs {
    "local job = { topics = { a = { cleanup_policy = word } } }",
    "local job = { topics = { 't', a = word } }",
    "local job = { topics = { a = {} } } job.topics.a.retention_ms = word",
    "local policy = word local job = { topics = { a = { cleanup_policy = policy } } }",
  } do
    it("is an error in the script " .. source, function()
      commands.fill(1)
      commands.write(source .. " job.on_record = print return job")
      local _, said, status = commands.run()
      assert.matches("s.lua:1: 'word' is not defined", said, 1, true)
      assert.same({ 1, { "t" } }, { status, store:topics() })
    end)
  end

  for _, source in ipairs {
    "local job = { topics = { 't', word }, dead_letter = word } job.group = word",
    "local o = { partitions = word } local job = { topics = { t = {} }, commit_every = o.n }",
    "local o = { n = word } local job = { topics = { t = { partitions = o.n or 1 } } }",
    "local function f(a, b) return { partitions = b } end local job = {topics={ t = f(word, 1) }}",
    "local job = { topics = { t = { retention_ms = word == 'x' and 5 or nil } } }",
  } do
    it("is nil in the script " .. source, function()
      commands.fill(1)
      commands.write(source .. " job.on_record = function() print 'ran' end return job")
      assert.same({ "ran\n", "", 0 }, { commands.run "-q" })
    end)
  end

  it("is nil in a topics file, outside the configs", function()
    assert.equal(0, select(3, apply "local v = VERBOSE print(v, OTHER) return { a = {} }"))
    assert.equal(0, select(3, apply "return { topics = { b = {} }, owner = OWNER }"))
  end)

  it("may be tested for", function()
    local tests = "local ngx = ngx n = (n or 0) + 2 if DEBUG then n = 9 end local _ = type(x) "
    assert.equal(0, select(3, apply(tests .. "return { t = { partitions = COUNT or n } }")))
    assert.equal(2, store:topic("t"):partitions())
    commands.fill(1)
    commands.write(tests .. [[local verbose = VERBOSE
      return { topics = { "t" }, on_record = function() print(verbose, #{ last }) end }]])
    assert.same({ "nil\t0\n", "", 0 }, { commands.run "-q" })
  end)
end)
