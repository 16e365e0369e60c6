-- The commands that behave the same on a local store and on a cluster.
local disk = require "disk"
local luassert = require "luassert"
local scripts = require "scripts"
local support = require "support"

return function(path, name)
  local directory = support.foreign()
  local function run(line)
    local words = {}
    for word in line:gmatch "%S+" do
      words[#words + 1] = word == "T" and name or word
    end
    words[#words + 1] = "--store=" .. path
    return scripts.sediment(directory, (table.unpack or unpack)(words))
  end
  local function prints(pattern, line) luassert.matches(pattern, (support.succeeded(run(line)))) end
  local function fails(expected, line)
    local stdout, stderr, status = run(line)
    luassert.same({ "", 1 }, { stdout, status })
    luassert.matches(expected, stderr)
  end

  prints(
    "2 partitions",
    "topics T --create --partitions 2 --set retention.ms=-1 --set max.message.bytes=9999"
  )
  fails("already exists", "topics T --create")
  prints("^$", "topics T --create --if-not-exists")
  disk.write(directory .. "/big", ("x"):rep(20000))
  fails("line 1: .*%(0 records appended", "produce T big")
  prints(
    "retention.bytes",
    "topics T --set retention.bytes=1GB --set segment.bytes=1GB --unset max.message.bytes"
  )
  disk.write(
    directory .. "/a.csv",
    "k,v,t\na,1,2020-01-01\nb,2,2020-01-02\na,3,2020-01-03\nb,,2020-01-04\n"
  )
  prints("^$", "produce T a.csv --key k --value v --timestamp t -Z -p 1")
  prints('"max.message.bytes":{"source":"default"', "topics T --json")
  prints('"offsets":4,"partitions":2', "topics --json")

  prints("^3\n$", "get T a")
  fails("was deleted", "get T b")
  fails("has no key", "get T c")
  prints('"offset":1.*"value":"2"}\n.*"value":null}\n$', "get T b --history --json")
  prints("^a\t3\n$", "dump T")
  prints(
    '^{"key":"a",.*"value":"1"}\n{"key":"b",.*"value":"2"}\n$',
    "dump T --at 2020-01-02T12:00 --json"
  )

  prints('"offset":4,"partition":1', "groups T --seek latest --topic T --dry-run --json")
  fails("out of range", "groups T --seek 3 --topic T --partition 0")
  fails("group", "groups T")
  prints("1 +%- +1 +3\n", "groups T --seek 2020-01-02 --topic T")
  prints('"committed":1,"lag":3', "groups T --json")
  prints("4 records.*would lose .*3 unread records", "explain T --set retention.ms=1d")
  prints('"log":4000000000', "plan --json")

  disk.write(
    directory .. "/events",
    '{"op":"c","after":{"id":"c1"}} {"op":"t"} {"op":"c","after":{"id":"c2"}}'
      .. '{"op":"c","after":{"id":"c3"}} {"op":"d","before":{"id":"c3"}}'
      .. '{"op":"r","after":{"id":4}}'
  )
  prints("^$", "produce T events --changelog debezium --key id --value id")
  prints("^4\t4\nc2\tc2\n$", "dump T")
  prints("^c2\tc2\n$", "dump T --prefix c")

  prints("^$", "topics T --delete")
  prints("^$", "topics missing --delete --if-exists")
  fails("topic", "topics missing --set retention.ms=1d")
end
