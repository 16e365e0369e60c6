-- Programs written against release 0.1 print what they printed with that release.
local disk = require "disk"
local support = require "support"

local function output_of(command)
  local directory = support.foreign()
  local status = disk.run(([[
    root=$PWD release=$PWD/spec/compat/v0.1
    export SEDIMENT_LUA='%s'
    eval "$(sh tools/env.sh "$SEDIMENT_LUA")"
    cd '%s' && { %s; } > stdout 2> stderr]]):format(disk.lua(), directory, command))
  local output = disk.read(directory .. "stdout")
  assert.equal(0, status, output .. disk.read(directory .. "stderr"))
  return output
end

local function expected(program) return disk.read("spec/compat/v0.1/" .. program .. ".expected") end

local function c_program(include)
  return ([[${CC:-cc} -Wall -Werror -I"%s" -o api "$release/api.c" "$root/build/libsediment.a" \
    $(make -s -C "$root" list-libs) && ./api]]):format(include)
end

describe("a program for release 0.1", function()
  after_each(function() support.cleanup() end)

  it("runs against the Lua API", function()
    assert.equal(expected "api.lua", output_of '"$SEDIMENT_LUA" "$release/api.lua"')
  end)

  it("runs against the command", function()
    assert.equal(expected "command.sh", output_of 'sh "$release/command.sh"')
  end)

  it("runs when compiled with the released C headers", function()
    assert.equal(expected "api.c", output_of(c_program "$release/include"))
  end)

  it("runs when compiled with the current C headers", function()
    assert.equal(expected "api.c", output_of(c_program "$root/csrc"))
  end)

  it("finds every function of the released C header in the library", function()
    local symbols = output_of 'nm "$root/build/libsediment.a"'
    for name in disk.read("spec/compat/v0.1/include/sediment.h"):gmatch "(sdm_[%w_]+)%(" do
      assert.truthy(symbols:find(" T " .. name .. "\n", 1, true), name)
    end
  end)
end)
