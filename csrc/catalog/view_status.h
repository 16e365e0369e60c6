/* Whether a topic is a view, and whether it can be read. Only the view's job changes this fact.
** lua/sediment/table/view_status.lua says what each status means for a read. */
#ifndef SDM_CATALOG_VIEW_STATUS_H
#define SDM_CATALOG_VIEW_STATUS_H

#include <stdint.h>

/* Above SDM_VIEW_READY, a read may have to raise an error. */
typedef enum sdm_view_status : int32_t {
  SDM_VIEW_NONE,
  SDM_VIEW_FILLED, /* no view, but a table with which its job has caught up */
  SDM_VIEW_READY,
  SDM_VIEW_NEW,
  SDM_VIEW_FAILING,
  SDM_VIEW_UNSAVED,
  SDM_VIEW_STOPPED,
  SDM_VIEW_REMOVED,
  SDM_VIEW_REFILLING, /* no view, but a table that its job has emptied */
} sdm_view_status;

/* The name of each status, and then NULL. */
extern const char *const SDM_VIEW_STATUSES[];

#endif
