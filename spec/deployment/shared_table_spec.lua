local sandbox = require "deployment.sandbox"
local support = require "support"

describe("a deployed shared table", function()
  if not sandbox.privileged then return it("runs", function() pending "needs root" end) end
  local box
  before_each(function() box = sandbox.new() end)
  after_each(support.cleanup)

  local CREATE = [[store = open { mode = "0644" }
    topic = store:topic("t", {})
    state = assert(store:table("t", { shared = true }))
    state:put("a", "1") ]]
  local READ = [[state = assert(open({ readonly = %s }):table("t", { shared = true }))
    io.write(state:get "a", state:get "b", " ", state:stats().origin)]]

  it("is read by a user who cannot write", function()
    assert.equal("", box:lua(CREATE .. 'topic:append("b", "2")'))
    assert.equal("12 shared", box:lua(READ:format "true", sandbox.user(61001)))
  end)

  it("is rebuilt after a reboot", function()
    assert.equal("", box:lua(CREATE .. 'state:put("b", "2")'))
    local rebooted = sandbox.mounted("cat /proc/sys/kernel/random/uuid > id && "
      .. "mount --bind id /proc/sys/kernel/random/boot_id")
    assert.equal("12 log", box:lua(READ:format "true", rebooted))
    assert.equal("12 log", box:lua(READ:format "false", rebooted))
  end)

  it("reports a full disk, stays readable, and continues later", function()
    assert.equal("disk_full 1 5001", box:lua(CREATE .. [[
      for i = 1, 5000 do assert(topic:append(i, ("v"):rep(100))) end
      os.execute "cat /dev/zero > store/filler 2> /dev/null"
      io.write(select(3, state:update()), " ", state:get "a", " ")
      os.remove "store/filler"
      io.write(assert(state:update()) and state:count())]],
      sandbox.mounted "mkdir store && mount -t tmpfs -o size=4m tmpfs store"))
  end)
end)
