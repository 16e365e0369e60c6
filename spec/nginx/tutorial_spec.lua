-- Follows docs/tutorial.md block by block, and compares what its commands print.
local disk = require "disk"
local manual = require "manual"
local scripts = require "scripts"
local server = require "nginx.server"
local support = require "support"

describe("the tutorial", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx
  after_each(function()
    if nginx then nginx:stop() end
    support.cleanup()
  end)

  it("prints what it shows", function()
    local directory, sessions = support.foreign(), 0
    local prelude = ("set -e; cd '%s'; PATH='%s/bin':$PATH\n"):format(directory, scripts.root)
    for kind, body in manual.read("docs/tutorial.md"):gmatch "```(%l+)(\n.-)```" do
      if kind == "lua" then
        disk.write(directory .. body:match "%-%- (%S+)", body)
      elseif kind == "nginx" then
        local init, rest = body:gsub("/path/to/", directory):match "(init_by_lua_block %b{})(.*)"
        nginx = server.start { http = init, server = rest:match "location / %b{}" }
        prelude = prelude .. "curl() { command curl --unix-socket " .. nginx.socket .. ' "$@"; }\n'
      else
        local script = prelude
        local shown = body:gsub("\n%$ ([^\n]+)", function(command)
          script = script .. command:gsub("^lua5%.4", disk.lua()) .. "\n"
          if command:find "^export" then prelude = prelude .. command .. "\n" end
          return ""
        end)
        local printed = scripts.shell(("(%s) 2> '%serrors'"):format(script, directory))
        local errors = disk.read(directory .. "errors")
        assert.equal(shown:sub(2), printed, errors)
        assert.is_nil(errors:find "warning", errors)
        sessions = sessions + 1
      end
    end
    assert.same({ 6, "" }, { sessions, nginx:errors() })
  end)
end)
