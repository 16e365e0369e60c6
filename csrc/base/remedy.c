#include "base/remedy.h"

#include <stdio.h>

static char remedies[SDM_REMEDIES][128] = {
    [SDM_REMEDY_NO_STORE] = " and creation is disabled",
    [SDM_REMEDY_NO_TOPIC] = "; create it with store:topic(name, {})",
    [SDM_REMEDY_NO_POLICY] = "; add it with store:policy",
    [SDM_REMEDY_RESYNC] = ("; discard the state built from this partition and seek to "
                           "\"earliest\", or seek to another offset"),
};

const char *sdm_remedy(sdm_remedy_id id) { return remedies[id]; }

void sdm_remedy_replace(sdm_remedy_id id, const char *text) {
  snprintf(remedies[id], sizeof remedies[id], "%s", text);
}
