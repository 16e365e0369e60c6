#include "catalog/view_status.h"

#include <stddef.h>

const char *const SDM_VIEW_STATUSES[] = {
    "none", "ready", "new", "failing", "unsaved", "stopped", "removed", NULL,
};
