/* Which partition a key belongs to, by the hash functions of the common Kafka clients. */
#ifndef SDM_BASE_PARTITIONER_H
#define SDM_BASE_PARTITIONER_H

#include <stddef.h>
#include <stdint.h>

typedef enum sdm_partitioner {
  SDM_MURMUR2, /* the Java producer */
  SDM_CRC32,   /* librdkafka */
  SDM_FNV1A,   /* Sarama */
  SDM_PARTITIONERS
} sdm_partitioner;

/* Indexed by sdm_partitioner, and terminated by NULL. */
extern const char *const SDM_PARTITIONER_NAMES[];

typedef struct sdm_partitioning {
  sdm_partitioner partitioner;
  int32_t partitions; /* at least 1 */
} sdm_partitioning;

int32_t sdm_partition_of(sdm_partitioning by, const void *key, size_t size);
uint32_t sdm_crc32(const uint8_t *key, size_t size);

#endif
