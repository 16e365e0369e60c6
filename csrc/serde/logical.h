/* Exact text for the decimals, dates and times of Avro and Kafka Connect. */
#ifndef SDM_SERDE_LOGICAL_H
#define SDM_SERDE_LOGICAL_H

#include <stddef.h>
#include <stdint.h>

enum {
  SDM_DECIMAL_BYTES_MAX = 8192, /* The conversion is quadratic. This is about 19,700 digits. */
  SDM_DECIMAL_SCALE_MAX = 16384,
  SDM_TIME_ROOM = 64,
};

/* The room that sdm_decimal_text needs, or 0 if the decimal is empty or exceeds the limits. */
size_t sdm_decimal_room(size_t size, int64_t scale);

/* "infinity" or "-infinity" if Debezium sends this value for one of PostgreSQL's, or else NULL.
** `per_second` is that of a timestamp, or 0 for a date. */
const char *sdm_infinity_of(int64_t n, int64_t per_second);

/* Each of these returns the length of its text, which has no final NUL. */

/* `bytes` is a big-endian integer in two's complement, which is divided by 10^scale. */
size_t sdm_decimal_text(char *out, const uint8_t *bytes, size_t size, int64_t scale);

/* ISO 8601, from days since 1970. A year outside 0 to 9999 has a sign. */
size_t sdm_date_text(char out[SDM_TIME_ROOM], int32_t days);

/* HH:MM:SS, and the fraction without trailing zeros. `per_second` is a power of ten up to 10^9. The
** time may be negative or exceed a day, as in MySQL. */
size_t sdm_time_text(char out[SDM_TIME_ROOM], int64_t units, int64_t per_second);

/* The date, T and the time since 1970, without a zone. It leaves room for one more character. */
size_t sdm_timestamp_text(char out[SDM_TIME_ROOM], int64_t units, int64_t per_second);

#endif
