#include "base/partitioner.h"

#include "base/murmur2.h"

const char *const SDM_PARTITIONER_NAMES[] = {"murmur2", "crc32", "fnv1a", NULL};

/* zlib's checksum. That library is optional, and keys are too short to need a larger table. */
uint32_t sdm_crc32(const uint8_t *key, size_t size) {
  static const uint32_t NIBBLES[16] = {0x00000000, 0x1db71064, 0x3b6e20c8, 0x26d930ac,
                                       0x76dc4190, 0x6b6b51f4, 0x4db26158, 0x5005713c,
                                       0xedb88320, 0xf00f9344, 0xd6d6a3e8, 0xcb61b38c,
                                       0x9b64c2b0, 0x86d3d2d4, 0xa00ae278, 0xbdbdf21c};
  uint32_t crc = UINT32_MAX;
  for (size_t i = 0; i < size; i++) {
    crc ^= key[i];
    crc = crc >> 4 ^ NIBBLES[crc & 15];
    crc = crc >> 4 ^ NIBBLES[crc & 15];
  }
  return ~crc;
}

/* Sarama reads the hash as a signed number and takes its absolute value. */
static uint32_t fnv1a_of(const uint8_t *key, size_t size) {
  uint32_t hash = 0x811c9dc5;
  for (size_t i = 0; i < size; i++) hash = (hash ^ key[i]) * 0x01000193;
  return hash > INT32_MAX ? -hash : hash;
}

int32_t sdm_partition_of(sdm_partitioning by, const void *key, size_t size) {
  if (by.partitions == 1) return 0;
  if (by.partitioner == SDM_MURMUR2) return sdm_key_partition(key, size, by.partitions);
  uint32_t hash = by.partitioner == SDM_CRC32 ? sdm_crc32(key, size) : fnv1a_of(key, size);
  return (int32_t)(hash % (uint32_t)by.partitions);
}
