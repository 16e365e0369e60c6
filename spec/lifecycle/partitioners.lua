-- Where each client puts the test's keys. The hashes are constants, so that they do not depend on
-- the code under test.
local partitioners = { NAMES = { "murmur2", "crc32", "fnv1a" } }

local HASHES = {
  k1 = { murmur2 = 1684045097, crc32 = 2517541033, fnv1a = 1740799807 },
  k2 = { murmur2 = 380483553, crc32 = 252178707, fnv1a = 1791132664 },
  k3 = { murmur2 = 1676809936, crc32 = 2013315461, fnv1a = 1774355045 },
  k4 = { murmur2 = 2081920360, crc32 = 3865334822, fnv1a = 1690466950 },
  k5 = { murmur2 = 1075192044, crc32 = 2439210160, fnv1a = 1673689331 },
  k6 = { murmur2 = 212943985, crc32 = 141178122, fnv1a = 1724022188 },
}

function partitioners.partition(name, key, count) return HASHES[key][name] % count end

return partitioners
