-- store:job in a process of another user than the store's owner.
local sandbox = require "deployment.sandbox"
local support = require "support"

local as_root = sandbox.privileged and it or pending

local APPEND = "local store = assert(open()) assert(store:topic('in', {}):append('k', 'v'))"

-- Numbers the input, and prints the failure's code or the output.
local JOB = [[
require("sediment.scheduler").blocking.host.log = function() end
local store, out, counts = assert(open(options))
local job, _, code = store:job {
  group = "g", topics = { "in" }, exactly_once = true, checkpoint = checkpoint,
  init = function(_, own)
    out, counts = assert(own:topic("out", {})), not checkpoint and assert(own:kv "counts")
  end,
  on_record = function(_, state)
    if checkpoint then state.n = (state.n or 0) + 1 end
    assert(out:append(nil, state.n or assert(counts:incr("n", 1, { init = 0 }))))
  end,
}
if job then _, _, code = job:wait(60000) end
print(code or assert(job:close()) and values(store:topic "out"))
assert(store:close())
]]

for _, checkpoint in ipairs { false, true } do
  describe("a job with checkpoint = " .. tostring(checkpoint), function()
    local box
    local job = ("checkpoint = %s "):format(tostring(checkpoint)) .. JOB
    before_each(function() box = sandbox.new() end)
    after_each(support.cleanup)

    local function turn(user)
      assert.equal("", box:lua(APPEND, user))
      return box:lua(job, user)
    end

    as_root("leaves nothing that the owner cannot use when root runs it", function()
      box:sh "install -d -o 61001 -g 61001 -m 750 store"
      assert.equal("1", turn "umask 077;")
      assert.equal("61001:61001", box:permissions("store", "%U:%G"))
      assert.equal("1 2", turn(sandbox.user(61001)))
      assert.equal("1 2 3", turn "umask 000;")
      assert.equal("640 61001:61001,750 61001:61001", box:permissions "store")
    end)

    as_root("is resumed by each user of the store's group", function()
      box:sh "install -d -g 61000 -m 770 store"
      for i, expected in ipairs { "1", "1 2", "1 2 3" } do
        assert.equal(expected, turn(sandbox.user(61001 + i % 2, 61000)))
      end
      assert.equal("660 61000,770 61000", box:permissions("store", "%m %G"))
    end)

    as_root("fails for a user who may only read, and loses nothing", function()
      box:sh "install -d -o 61001 -g 61001 -m 755 store"
      assert.equal("1", turn(sandbox.user(61001)))
      assert.equal("", box:lua(APPEND, sandbox.user(61001)))
      local reader = "options = { readonly = true } " .. job
      assert.equal("readonly", box:lua(reader, sandbox.user(61002)))
      assert.equal("1 2", box:lua(job, sandbox.user(61001)))
    end)
  end)
end
