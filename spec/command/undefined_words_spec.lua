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
  } do
    it("is an error in the topics file " .. source, function()
      local _, said, status = apply(source)
      assert.matches("s.lua:1: '" .. word .. "' is not defined", said, 1, true)
      assert.same({ 1, {} }, { status, store:topics() })
    end)
  end

  for _, source in ipairs {
    "local job = { topics = { a = { cleanup_policy = word } } }",
    "local job = { topics = { 't', word } }",
    "local job = { topics = { 't' }, dead_letter = word }",
    "local job = { topics = { 't' } } job.group = word",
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

  it("may be tested for", function()
    local tests = "local ngx = ngx n = (n or 0) + 2 if DEBUG then n = 9 end local _ = type(x) "
    assert.equal(0, select(3, apply(tests .. "return { t = { partitions = COUNT or n } }")))
    assert.equal(2, store:topic("t"):partitions())
    commands.fill(1)
    commands.write(tests .. [[local verbose = VERBOSE
      return { topics = { "t" }, on_record = function() print(verbose, #{ last }) end }]])
    assert.same({ "nil\t0\n", "", 0 }, { commands.run "-q" })
  end)

  local function retain(body)
    assert(store:policy("p", "return { segment = function(s) " .. body .. " end }"))
    local topic = commands.fill(3, { policy_script = "p", retention_ms = 1 })
    topic:roll()
    support.now = support.now + 1000
    local _, message, code = topic:retain()
    assert.equal(0, topic:earliest())
    return code, message
  end

  for _, body in ipairs {
    "return keep", "return s.size > 0 and keep or nil", "return HOLD",
    "if s.state == dirty then return 'keep' end",
  } do
    it("deletes nothing in the policy script " .. body, function()
      local code, message = retain(body)
      assert.equal("policy", code)
      assert.matches("p:1: '%a+' is not defined", message)
    end)
  end

  it("may be a policy script's own variable", function()
    assert.is_nil((retain "if DEBUG then return end keep = keep or 'keep' return keep"))
  end)
end)
