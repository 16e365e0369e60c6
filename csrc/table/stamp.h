/* The boot id field of a table file, which says when its contents can be trusted.
**
** A file that is being changed is not synced, so it has the id of the boot whose page cache holds
** it. A file that is complete on the disk has zeros instead, the clean mark. While the removal of
** that mark is not yet known to be durable, the file has the complement of the boot id.
*/
#ifndef SDM_TABLE_STAMP_H
#define SDM_TABLE_STAMP_H

#include <stdint.h>

#include "os/host.h"

typedef enum sdm_table_stamp {
  SDM_STAMP_IN_USE, /* the only one under which the file may be changed */
  SDM_STAMP_CLEAN,
  SDM_STAMP_REOPENING,
  SDM_STAMP_OTHER_BOOT
} sdm_table_stamp;

static inline uint8_t sdm_table_stamp_byte(sdm_table_stamp stamp, uint8_t of_boot_id) {
  if (stamp == SDM_STAMP_CLEAN) return 0;
  return stamp == SDM_STAMP_REOPENING ? (uint8_t)~of_boot_id : of_boot_id;
}

static inline sdm_table_stamp sdm_table_stamp_of(const uint8_t *field, const uint8_t *boot_id) {
  for (sdm_table_stamp stamp = SDM_STAMP_IN_USE; stamp != SDM_STAMP_OTHER_BOOT; stamp++) {
    int i = 0;
    while (i < SDM_BOOT_ID && field[i] == sdm_table_stamp_byte(stamp, boot_id[i])) i++;
    if (i == SDM_BOOT_ID) return stamp;
  }
  return SDM_STAMP_OTHER_BOOT;
}

#endif
