/* A bank for the tests of transactions. Its history is a list of steps, so any surviving state can
** be compared with a prefix of it. */
#ifndef SPEC_SIM_BANK_H
#define SPEC_SIM_BANK_H

#include <string.h>

#include "journal/journal.h"
#include "log/read/reader.h"
#include "sim/disk.h"
#include "sim/require.h"
#include "store/open.h"
#include "store/topic.h"
#include "store/transaction/transaction.h"

enum { ACCOUNTS, EVENTS, NOTES, TOPICS, MOST_PARTITIONS = 4, HOLDERS = 12, MOST_STEPS = 4096 };

typedef struct entry { /* the start of every value */
  int64_t serial;      /* of the transfer, from 1; in NOTES, of the note */
  int64_t amount;      /* a balance; in EVENTS, the last note that the transfer has read */
} entry;

typedef struct transfer {
  int from, to;
  int64_t amount, note;
} transfer;

typedef struct ledger {
  transfer transfers[MOST_STEPS]; /* by serial */
  int64_t begun, committed, durable, notes, durable_notes;
  int64_t durable_plain, plain; /* records in EVENTS that no transaction wrote */
} ledger;

typedef struct bank {
  sdm_store *store;
  sdm_topic *topics[TOPICS];
  int64_t now;
} bank;

static const char *const TOPIC_NAMES[TOPICS] = {"accounts", "events", "notes"};

static inline void bank_release(bank *b) {
  for (int i = 0; i < TOPICS; i++) sdm_topic_release(b->topics[i]);
  memset((void *)b->topics, 0, sizeof b->topics);
}

static inline int bank_open(bank *b, sdm_fs *fs, const char *root, bool readonly, int64_t now) {
  sdm_setting small = {"log.cleaner.dedupe.buffer.size",
                       {.type = SDM_VALUE_INT, .integer = 1 << 20}};
  sdm_store_options o = {.create = !readonly, .readonly = readonly, .options = {&small, 1}};
  *b = (bank){.now = now};
  int rc = sdm_store_open_on(fs, root, &o, now, &b->store);
  for (int i = 0; rc == 0 && i < TOPICS; i++) {
    rc = sdm_topic_open(b->store, TOPIC_NAMES[i], NULL, now, &b->topics[i]);
  }
  return rc;
}

/* As if the process had crashed. */
static inline void bank_drop(bank *b) {
  bank_release(b);
  sdm_store_unref(b->store);
  b->store = NULL;
}

typedef struct audit {
  entry balances[HOLDERS];
  int64_t last_note, newest, plain;
  bool has_event[MOST_STEPS], has_lost_events;
} audit;

static inline void audit_record(audit *a, const ledger *l, int topic, const sdm_record *r) {
  entry e;
  REQUIRE(r->value_size >= (int32_t)sizeof e);
  memcpy(&e, r->value, sizeof e);
  if (topic == NOTES) {
    REQUIRE(e.serial > a->last_note && e.serial <= l->notes);
    a->last_note = e.serial;
  } else if (e.serial <= 0) {
    if (-e.serial > a->plain) a->plain = -e.serial;
  } else {
    REQUIRE(e.serial > 0 && e.serial <= l->begun);
    if (e.serial > a->newest) a->newest = e.serial;
    entry *balance = &a->balances[*(const uint8_t *)r->key];
    if (topic == ACCOUNTS && e.serial > balance->serial) *balance = e;
    if (topic == EVENTS)
      REQUIRE(!a->has_event[e.serial] && e.amount == l->transfers[e.serial].note);
    if (topic == EVENTS) a->has_event[e.serial] = true;
  }
}

/* Requires the state after some number of transfers, with the notes that they have read, and
** returns that. Retention removes old events of partition 1 only.
**
** A disk that reorders writes can tear a plain batch before intact ones, which is reported. The
** result is NULL then. */
static inline const audit *bank_audit(bank *b, const ledger *l) {
  static audit a;
  int64_t expected[HOLDERS] = {0};
  memset(&a, 0, sizeof a);
  for (int topic = 0; topic < TOPICS; topic++) {
    for (int p = 0; p < sdm_topic_partitions(b->topics[topic]); p++) {
      sdm_log *log;
      sdm_reader *reader;
      sdm_record r;
      int rc;
      REQUIRE(sdm_topic_log(b->topics[topic], p, b->now, &log) == 0);
      if (topic == EVENTS && sdm_log_start(log) > 0) a.has_lost_events = true;
      REQUIRE(sdm_reader_open(log, sdm_log_start(log), SDM_TO_END, 0, &reader) == 0);
      while ((rc = sdm_reader_next(reader, &r)) == 1) audit_record(&a, l, topic, &r);
      sdm_reader_close(reader);
      if (rc == SDM_CORRUPT && topic != ACCOUNTS && p == 0) return NULL;
      REQUIRE(rc == 0);
    }
  }
  bool has_kept_one = !a.has_lost_events;
  for (int64_t i = 1; i <= a.newest; i++) {
    const transfer *t = &l->transfers[i];
    expected[t->from] -= t->amount;
    expected[t->to] += t->amount;
    sdm_fail(SDM_CORRUPT, "transfer %lld of %lld in %s", (long long)i, (long long)a.newest,
             b->store->env.root);
    REQUIRE(a.has_event[i] || (i % 2 == 1 && !has_kept_one));
    has_kept_one = has_kept_one || (i % 2 == 1 && a.has_event[i]);
    REQUIRE(t->note <= a.last_note);
  }
  for (int i = 0; i < HOLDERS; i++) REQUIRE(a.balances[i].amount == expected[i]);
  return &a;
}

#endif
