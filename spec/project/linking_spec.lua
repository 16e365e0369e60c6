-- What a program gets when it loads the module, or includes the header.
local disk = require "disk"
local scripts = require "scripts"

describe("the core module", function()
  it("does not load libsnappy and its libstdc++ before their first use", function()
    if not disk.read("build/codecs/flags"):find "SDM_LOAD_SNAPPY" then
      return pending "libsnappy is not loadable"
    end
    local headers = scripts.shell "readelf -d build/5.4/sediment/core.so"
    assert.matches("libc.so", headers, 1, true)
    assert.not_matches("libsnappy", headers, 1, true)
  end)
end)

describe("sediment.h", function()
  it("compiles as C11", function()
    local command = "${CC:-cc} -std=c11 -Wall -Wextra -Werror -Icsrc -fsyntax-only -x c"
      .. " csrc/sediment.h 2>&1 || echo failed"
    assert.equal("", scripts.shell(command))
  end)
end)
