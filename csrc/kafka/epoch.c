/* The epoch of the transactional producer, which bookmarks need (bookmark.h). */
#include <stdlib.h>
#include <string.h>

#include "kafka/inner.h"

/* librdkafka has no call that returns the epoch. If a release words this otherwise, the epoch stays
** unknown and no bookmark is trusted. */
void sdk_bookmark_note_log(sdk_client *c, const char *facility, const char *text) {
  static const char ID[] = "Acquired PID{Id:", EPOCH[] = ",Epoch:";
  const char *found = strcmp(facility, "GETPID") == 0 ? strstr(text, ID) : NULL;
  if (!found) return;
  char *end;
  c->bookmark.producer = strtoll(found + strlen(ID), &end, 10);
  c->bookmark.has_epoch = strncmp(end, EPOCH, strlen(EPOCH)) == 0;
  if (c->bookmark.has_epoch) c->bookmark.epoch = strtoll(end + strlen(EPOCH), NULL, 10);
}
