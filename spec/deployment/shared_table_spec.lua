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
  local OTHER_BOOT = sandbox.mounted("cat /proc/sys/kernel/random/uuid > id && "
    .. "mount --bind id /proc/sys/kernel/random/boot_id")

  it("is read by a user who cannot write", function()
    assert.equal("", box:lua(CREATE .. 'topic:append("b", "2")'))
    assert.equal("12 shared", box:lua(READ:format "true", sandbox.user(61001)))
  end)

  it("is reused after a reboot if the store was closed", function()
    assert.equal("", box:lua(CREATE .. 'state:put("b", "2")'))
    assert.equal("12 shared", box:lua(READ:format "true", OTHER_BOOT))
    assert.equal("12 shared", box:lua(READ:format "false", OTHER_BOOT))
    assert.equal("12 shared", box:lua(READ:format "false"))
  end)

  it("is rebuilt after a reboot if the store was not closed", function()
    assert.equal("", box:lua(CREATE))
    assert.equal("", box:lua [[state = assert(open {}:table("t", { shared = true }))
      state:put("b", "2", { sync = true })
      os.exit(0)]])
    assert.equal("12 log", box:lua(READ:format "true", OTHER_BOOT))
    assert.equal("12 log", box:lua(READ:format "false", OTHER_BOOT))
  end)

  it("is rebuilt after a reboot if the log has lost its tail since the store was closed", function()
    assert.equal("", box:lua(CREATE))
    assert.equal("", box:lua [[os.execute "cp -a store/t-0 early"
      store = open {}
      assert(store:table("t", { shared = true }):put("b", "2") and store:close())
      os.execute "rm -r store/t-0 && mv early store/t-0"]])
    local read = [[state = assert(open({ readonly = %s }):table("t", { shared = true }))
      io.write(tostring(state:get "b"), " ", state:stats().origin)]]
    assert.equal("nil log", box:lua(read:format "true", OTHER_BOOT))
    assert.equal("nil log", box:lua(read:format "false", OTHER_BOOT))
  end)

  it("is reused after a reboot if only an earlier process was killed", function()
    local store = support.open(box.path)
    assert.equal("", box:lua(CREATE .. 'state:put("b", "2", { sync = true }) os.exit(0)'))
    assert(store:close())
    assert.equal("12 shared", box:lua(READ:format "false", OTHER_BOOT))
  end)

  it("is read in a container with another boot id while a writer is running", function()
    local store = support.open(box.path)
    local state = store:topic("t", {}) and store:table("t", { shared = true })
    assert(state:put("a", "1") and state:put("b", "2"))
    assert.equal("12 shared", box:lua(READ:format "true", OTHER_BOOT))
  end)

  local FILL = [[for i = 1, %d do assert(topic:append(i, ("v"):rep(100))) end ]]
  local EXHAUST = [[os.execute "cat /dev/zero > store/filler 2> /dev/null" ]]
  local function disk_of(size)
    return sandbox.mounted("mkdir store && mount -t tmpfs -o size=" .. size .. " tmpfs store")
  end

  it("stays current on a full disk, and continues in its file later", function()
    local program = CREATE .. FILL:format(5000) .. 'topic:append "a" ' .. EXHAUST .. [[
      local function show(t) print(t:get "a", t:get "b", t:count(), t:stats().note_code) end
      print(state:update() > 0)
      show(state)
      local second = assert(store:table("t", { shared = true }))
      show(second)
      os.remove "store/filler"
      assert(state:put("b", "2", { if_offset = false }))
      show(state)
      show(second)
      print(state:update(), second:update() > 0, second:stats().file_bytes > 500000)]]
    assert.equal("true\nnil\tnil\t5000\tdisk_full\nnil\tnil\t5000\tdisk_full\n"
      .. "nil\t2\t5001\tnil\nnil\t2\t5001\tdisk_full\n0\ttrue\ttrue",
      box:lua(program, disk_of "4m"))
  end)

  it("is read in order on a full disk, before and after its conversion", function()
    local program = CREATE .. FILL:format(5000) .. "assert(state:update()) " .. EXHAUST .. [[
      local ordered = assert(store:table("t", { shared = true, ordered = true }))
      local function show()
        local count, last = 0, ""
        for key in ordered:range() do count, last = count + 1, key > last and key end
        print(count, last, ordered:floor "50", ordered.map:is_ordered(), ordered:stats().note_code)
      end
      show()
      os.remove "store/filler"
      assert(store:table("t", { shared = true }):update())
      show()
      for i = 1, 5000 do assert(topic:append("z" .. i, ("v"):rep(100))) end ]] .. EXHAUST .. [[
      assert(ordered:update())
      show()]]
    assert.equal("5001\ta\t50\tfalse\tnil\n5001\ta\t50\ttrue\tnil\n"
      .. "10001\tz999\t50\ttrue\tdisk_full", box:lua(program, disk_of "6m"))
  end)

  it("reports a full disk if too many records do not fit, and stays readable", function()
    assert.equal("disk_full 1 110001", box:lua(CREATE .. FILL:format(110000) .. EXHAUST .. [[
      io.write(select(3, state:update()), " ", state:get "a", " ")
      os.remove "store/filler"
      io.write(assert(state:update()) and state:count())]], disk_of "64m"))
  end)

  -- The first records suggest 200,000 keys, whose slots take 3.2 MB.
  for _, room in ipairs { 4100000, 5000000, 5600000 } do
    it("is built in " .. room .. " bytes although its estimated size does not fit", function()
      assert.equal("26000\tnil", box:lua([[store = open() topic = store:topic("t", {})
        for i = 1, 200000 do assert(topic:append(i % 26000, i > 26000 and "" or "v")) end
        assert(store:close())
        store = open()
        os.execute "head -c ]] .. room .. [[ /dev/zero > store/room" ]] .. EXHAUST .. [[
        os.remove "store/room"
        state = assert(store:table("t", { shared = true }))
        print(state:count(), state:stats().note_code)]], disk_of "32m"))
    end)
  end

  it("frees the space of a build that fills the disk", function()
    local program = 'store = open() topic = store:topic("t", {}) ' .. FILL:format(20000) .. [[
      state = assert(store:table("t", { shared = true }))
      print(state:count(), state:stats().note_code) ]] .. FILL:format(5000)
    assert.equal("20000\tdisk_full", box:lua(program, disk_of "4m"))
  end)
end)
