local disk = require "disk"
local scripts = require "scripts"
local support = require "support"

-- Sets the window title, clears the screen by a C1 control, and overwrites the line.
local HOSTILE = "a\27]0;b\7\194\1552J\rc"

describe("the command on a terminal", function()
  local path

  before_each(function()
    local store, topic
    path, store, topic = support.begin { cleanup_policy = "compact,delete", retention_bytes = 1 }
    assert(topic:append(HOSTILE, HOSTILE, { headers = { { HOSTILE, HOSTILE } } }))
    assert(store:consumer({ group = HOSTILE, topics = { "t" } }):commit { t = { [0] = 0 } })
    assert(store:policy("p", "--[[" .. HOSTILE .. "]] return { key = function() end }"))
    assert(store:close())
  end)
  after_each(support.cleanup)

  local function on_terminal(...)
    local command = scripts.quote(scripts.sediment_command(path, ...))
    local shown = scripts.shell("script -qec " .. command .. " /dev/null < /dev/null")
    return (shown:gsub("\r\n", "\n"):gsub("[^\n]*\27%[K\r?", ""))
  end

  local has_script = disk.run "script -qec true /dev/null > /dev/null 2>&1 < /dev/null" == 0
  local it_on_terminal = has_script and it or pending
  local unpack = table.unpack or rawget(_G, "unpack")

  it_on_terminal("escapes the control characters in records, names and scripts", function()
    for _, words in ipairs {
      { "cat", "t" },
      { "cat", "t", "--format", "%k %s %h\\n" },
      { "get", "t", HOSTILE },
      { "dump", "t" },
      { "groups" },
      { "groups", HOSTILE .. "?" },
      { "plan" },
      { "metrics" },
      { "policy", "p" },
      { "copy", path, "t", support.path(), "--group", HOSTILE },
    } do
      local shown = on_terminal(unpack(words))
      assert.matches("a\\x1b]0;b\\x07\\xc2\\x9b2J\\rc", shown, 1, true)
      assert.not_matches("[\7\13\27\155]", shown)
    end
  end)

  it_on_terminal("keeps the control characters of a template and of a running script", function()
    assert.equal("\27[1m0\t\n", on_terminal("cat", "t", "--format", "\27[1m%o\\t\\n"))
    local script = support.path() .. ".lua"
    disk.write(script, [[return { from = { "t" }, on_record = function() print "\27[1m" end }]])
    assert.equal("\27[1m\n", on_terminal("run", script, "-q"))
  end)

  it("writes the same text to a pipe unchanged", function()
    assert.equal(HOSTILE, (scripts.sediment(path, "cat", "t", "--format", "%s")))
    assert.matches(HOSTILE, scripts.sediment(path, "policy", "p"), 1, true)
    assert.matches(HOSTILE, scripts.sediment(path, "metrics"), 1, true)
  end)
end)
