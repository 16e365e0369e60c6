-- Commands fail when their output fails, and `sediment run` commits only what was written out.
local commands = require "commands"
local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

describe("command output", function()
  local directory, store
  before_each(function() directory, store = commands.begin() end)
  after_each(function() support.cleanup() end)

  local function redirected(redirection, ...)
    local line = "(trap '' PIPE; ( (%s); echo \"status $?\" >&2) %s) 2>&1"
    return scripts.shell(line:format(scripts.sediment_command(directory, ...), redirection))
  end

  local function run(redirection, body, fields)
    commands.write(("return { topics = { 't' }, %s on_record = function(r) %s end }"):format(
      fields or "", body))
    return redirected(redirection, "run", "s.lua", "--store", "store", "-q")
  end

  for _, redirection in ipairs { "> /dev/full", ">&-", "| true" } do
    for _, write in ipairs { "print", "io.write", "io.stdout:write", "require('_G').print" } do
      it(("commits nothing after %s %s"):format(write, redirection), function()
        commands.fill(3)
        local said = run(redirection, write .. "(('x'):rep(2 ^ 21))")
        assert.matches("cannot write to stdout: .*status 1\n", said)
        assert.is_nil(commands.committed())
      end)
    end
  end

  for _, body in ipairs {
    "io.write 'x' io.flush()",
    "io.stdout:setvbuf 'no' io.write 'x'",
    "io.output '/dev/full' io.write 'x'",
    "out = out or io.open('/dev/full', 'w') out:write 'x'",
    "local out = io.open('/dev/full', 'w') out:write 'x' out:close()",
    "io.open('/dev/full', 'w'):write 'x' collectgarbage() collectgarbage()",
  } do
    it("commits nothing after " .. body, function()
      commands.fill(3)
      assert.matches("No space left.*status 1\n", run("> /dev/full", body))
      assert.is_nil(commands.committed())
    end)
  end

  it("does not turn a failed write into dead letters", function()
    commands.fill(3)
    local said = run("> /dev/full", "io.write 'x' assert(io.flush())", "dead_letter = 'dead',")
    assert.matches("status 1\n", said)
    assert.equal(0, store:topic("dead"):latest())
  end)

  it("flushes the script's own files before a commit", function()
    commands.fill(5)
    run("", [[out = out or io.open("out", "w") out:write(r.value)
      if r.offset == 4 then os.execute "kill -9 $PPID" end]], "commit_every = 2,")
    assert.same({ 4, "1234" }, { commands.committed(), disk.read(directory .. "/out") })
  end)

  it("commits nothing after an unchecked append_async fails", function()
    commands.fill(3)
    store:topic("out", { max_message_bytes = 10 })
    local said = run("", "out:append_async('k', 'v')",
      "init = function(_, store) out = store:topic 'out' end,")
    assert.matches("max.message.bytes.*status 1\n", said)
    assert.is_nil(commands.committed())
  end)

  it("runs a silent script with stdout closed", function()
    commands.fill(3)
    assert.equal("status 0\n", run(">&-", ""))
    assert.equal(3, commands.committed())
  end)

  it("fails in every command", function()
    commands.fill(3):append("k", ("x"):rep(100000))
    run("", "")
    store:policy("p", "return { segment = function() end }")
    commands.write("return { t = {} }", "topics.lua")
    for _, line in ipairs {
      "--help", "--version", "cat --help", "copy store t other -q", "cat t @", "topics @",
      "topics t @", "groups @", "groups s @", "policy @", "policy p @", "verify @", "maintain @",
      "apply topics.lua @",
    } do
      local words = {}
      for word in line:gsub("@", "--store store"):gmatch "%S+" do words[#words + 1] = word end
      local said = redirected("> /dev/full", (table.unpack or unpack)(words))
      assert.matches("cannot write to stdout: .*status 1\n", line .. ": " .. said)
    end
  end)
end)
