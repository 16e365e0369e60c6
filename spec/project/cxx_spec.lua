-- A C++ program can include sediment.h, and link with the C library.
local disk = require "disk"
local scripts = require "scripts"

local CXX = "${CXX:-c++} -Wall -Wextra -pedantic -Werror -Icsrc"

local PROGRAM = [[
#include <sediment.h>

#include <cstdio>
#include <cstdlib>

static void check(int rc) {
  if (rc >= 0) return;
  std::printf("%s: %s\n", sdm_code_name(rc), sdm_errmsg());
  std::exit(1);
}

int main() {
  const int64_t now = 1700000000000;
  sdm_store_options options{};
  options.create = true;
  sdm_store *store;
  check(sdm_store_open("store", &options, now, &store));

  sdm_settings configs{};
  sdm_topic *topic;
  check(sdm_topic_open(store, "prices", &configs, now, &topic));

  sdm_buf headers = SDM_BUF_INIT;
  sdm_header header = {"source", "ecb", 6, 3};
  check(sdm_header_encode(&headers, &header));
  sdm_record record = {0, now, "JPY", "161", headers.data, 3, 3, 1, int32_t(headers.size)};
  int64_t offset;
  int32_t partition;
  check(sdm_topic_append(topic, &record, SDM_ANY_PARTITION, 0, now, &offset, &partition));
  sdm_buf_free(&headers);

  sdm_log *log;
  sdm_reader *reader;
  check(sdm_topic_log(topic, partition, now, &log));
  check(sdm_reader_open(log, offset, SDM_TO_END, 0, &reader));
  check(sdm_reader_next(reader, &record));
  sdm_header_decode(record.headers, record.headers + record.headers_size, &header);
  std::printf("%.*s from %.*s\n", record.value_size, static_cast<const char *>(record.value),
              header.value_size, static_cast<const char *>(header.value));

  sdm_reader_close(reader);
  sdm_topic_release(topic);
  check(sdm_store_close(store, now));
}
]]

--- Returns an array with the address of every function that sediment.h or its includes declare.
--- Linking it fails if one of them is declared outside `extern "C"`.
---@return string source
local function array_of_all_functions()
  local lines = { "void (*all_functions[])() = {" }
  for name in scripts.shell("${CC:-cc} -E -P -Icsrc csrc/sediment.h"):gmatch "(sdm_[%w_]+)%(" do
    lines[#lines + 1] = ("  reinterpret_cast<void (*)()>(&%s),"):format(name)
  end
  assert.is_true(#lines > 50)
  return table.concat(lines, "\n") .. "\n};\n"
end

describe("sediment.h in C++", function()
  it("compiles and links into a C++11 program that appends and reads", function()
    local directory = scripts.directory()
    finally(function() scripts.remove(directory) end)
    disk.write(directory .. "/main.cpp", PROGRAM .. array_of_all_functions())
    local command = 'd=%s; exec 2>&1; %s -std=c++11 "$d/main.cpp" build/libsediment.a'
      .. ' $(make -s list-libs 2> /dev/null) -o "$d/main" && cd "$d" && ./main || echo failed'
    assert.equal("161 from ecb\n", scripts.shell(command:format(scripts.quote(directory), CXX)))
  end)

  it("compiles as C++23, which has more keywords", function()
    local command = CXX .. " -std=c++23 -fsyntax-only -x c++ csrc/sediment.h 2>&1 || echo failed"
    assert.equal("", scripts.shell(command))
  end)
end)
