/* The advice at the end of some error messages. The defaults address a programmer; the command
** replaces them with advice about its own options. */
#ifndef SDM_BASE_REMEDY_H
#define SDM_BASE_REMEDY_H

typedef enum sdm_remedy_id {
  SDM_REMEDY_NO_STORE,
  SDM_REMEDY_NO_TOPIC,
  SDM_REMEDY_NO_POLICY,
  SDM_REMEDY_RESYNC,
  SDM_REMEDIES
} sdm_remedy_id;

const char *sdm_remedy(sdm_remedy_id id);

/* Applies to the whole process. No other thread may be using the remedy. */
void sdm_remedy_replace(sdm_remedy_id id, const char *text);

#endif
