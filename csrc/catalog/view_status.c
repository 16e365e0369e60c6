#include "catalog/view_status.h"

#include <stddef.h>

const char *const SDM_VIEW_STATUSES[] = {
    "none", "filled", "ready", "new", "failing", "unsaved", "stopped", "removed", "refilling", NULL,
};
