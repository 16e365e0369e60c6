#include "log/admin/backup_cut.h"

#include "base/mem.h"
#include "log/read/cut.h"
#include "log/write/write.h"
#include "segment/copy.h"

enum { MOST_ROUNDS = 100, BATCH_BYTES = 1 << 16, OVERTAKEN = 1 };

typedef struct tail {
  sdm_log_copy *copy;
  sdm_fs *fs;
  int64_t now;
  sdm_log_config config;
  sdm_file *file; /* the copy's last segment */
  sdm_buf batch;
  sdm_batch_writer writer;
  int64_t next; /* the offset after the batch */
} tail;

static int open_last(tail *t) {
  int flags = SDM_OPEN_WRITE | SDM_OPEN_CREATE;
  return sdm_segment_path_open(t->fs, t->copy->dir, t->copy->done.active_base, SDM_FILE_LOG, "",
                               flags, &t->file);
}

static int close_last(tail *t) {
  t->fs->close(t->file);
  t->file = NULL;
  return sdm_backup_index(t->fs, t->copy->dir, &t->copy->done, &t->config, t->now);
}

static int roll(tail *t, int64_t base) {
  sdm_backed_up *done = &t->copy->done;
  int rc = close_last(t);
  done->active_base = done->log_end = t->next = base;
  done->state.position = 0;
  done->state.first_append_ms = -1;
  return rc == 0 ? open_last(t) : rc;
}

static int write_batch(tail *t) {
  sdm_backed_up *done = &t->copy->done;
  if (t->batch.size == 0) return 0;
  int rc = sdm_batch_end(&t->writer);
  int64_t size = (int64_t)t->batch.size, next = t->next;
  bool is_full = done->state.position > 0 && done->state.position + size > t->config.segment_bytes;
  if (rc == 0 && is_full) rc = roll(t, done->log_end);
  if (rc == 0) rc = t->fs->write(t->file, t->batch.data, t->batch.size, done->state.position);
  if (done->state.first_append_ms < 0) done->state.first_append_ms = t->now;
  done->state.position += size;
  done->log_end = t->next = next;
  sdm_buf_clear(&t->batch);
  return rc;
}

/* The cut may lie inside a batch of the source, so the records are encoded again. */
static int add_record(tail *t, const sdm_record *r) {
  const sdm_log_config *cfg = &t->config;
  int64_t size = (int64_t)t->batch.size + sdm_record_most_bytes(r);
  bool joins = r->offset == t->next && r->timestamp == t->writer.batch.base_timestamp &&
               size <= BATCH_BYTES && size <= cfg->max_message_bytes && size <= cfg->segment_bytes;
  int rc = joins ? 0 : write_batch(t);
  if (rc == 0 && r->offset != t->next) rc = roll(t, r->offset);
  if (rc == 0 && t->batch.size == 0) {
    const sdm_control *c = t->copy->log->control;
    sdm_codec codec = sdm_log_codec_for(cfg, SDM_CODEC_NONE);
    int attributes = (int)codec | (cfg->log_append_time ? SDM_ATTR_APPEND_TIME : 0);
    t->writer = (sdm_batch_writer){.level = sdm_log_level_for(cfg, codec),
                                   .batch = {.base_offset = r->offset,
                                             .leader_epoch = c ? atomic_load(&c->leader_epoch) : 0,
                                             .attributes = (int16_t)attributes,
                                             .base_timestamp = r->timestamp,
                                             .max_timestamp = r->timestamp,
                                             .producer_id = SDM_NO_PRODUCER,
                                             .producer_epoch = -1,
                                             .base_sequence = -1}};
    rc = sdm_batch_begin(&t->writer, &t->batch);
  }
  t->next = r->offset + 1;
  return rc == 0 ? sdm_batch_add(&t->writer, r) : rc;
}

static int copy_records(tail *t, int64_t end) {
  sdm_reader *reader;
  sdm_record r;
  int rc = sdm_reader_open(t->copy->log, t->next, end, SDM_READ_UNCOMMITTED, &reader);
  if (rc != 0) return rc;
  while (rc == 0 && (rc = sdm_reader_next(reader, &r)) == 1) rc = add_record(t, &r);
  sdm_reader_close(reader);
  if (rc == 0) rc = write_batch(t);
  return rc == 0 && t->next < end ? roll(t, end) : rc;
}

static int is_overtaken(sdm_log *l, int64_t from) {
  sdm_log_bounds b;
  int rc = sdm_log_get_bounds(l, &b);
  return rc < 0 ? rc : b.rewritten_end > from || b.log_start_offset > from;
}

static int extend(sdm_log_copy *copy, sdm_fs *fs, int64_t end, int64_t now) {
  int64_t from = copy->done.log_end;
  tail t = {.copy = copy, .fs = fs, .now = now, .next = from};
  if (from >= end) return from == end ? 0 : OVERTAKEN;
  sdm_log_get_config(copy->log, &t.config);
  copy->is_unsynced = true;
  int rc = is_overtaken(copy->log, from);
  if (rc == 0) rc = open_last(&t);
  if (rc == 0) rc = copy_records(&t, end);
  if (rc == 0) rc = close_last(&t);
  if (t.file) fs->close(t.file);
  sdm_buf_free(&t.batch);
  if (rc == 0) rc = is_overtaken(copy->log, from);
  return rc == SDM_OFFSET_OUT_OF_RANGE ? OVERTAKEN : rc;
}

/* A copy that was overtaken is made again, and is then ahead of the others. */
static int run_round(sdm_log_copy *copies, size_t count, sdm_fs *fs, int64_t now, int64_t *ends) {
  int result = 0;
  for (size_t i = 0; i < count; i++) {
    int rc = extend(&copies[i], fs, ends[i], now);
    if (rc < 0) return rc;
    if (rc == OVERTAKEN) ends[i] = -1, result = OVERTAKEN;
  }
  for (size_t i = 0; i < count; i++) {
    sdm_log_copy *c = &copies[i];
    int rc = ends[i] < 0 ? sdm_backup_log(c->log, fs, c->dir, now, &c->done) : 0;
    if (rc < 0) return rc;
  }
  return result;
}

int sdm_backup_cut(sdm_log_copy *copies, size_t count, sdm_fs *fs, int64_t now) {
  sdm_log **logs = sdm_calloc(count + 1, sizeof(sdm_log *));
  int64_t *ends = sdm_calloc(count + 1, sizeof *ends);
  int rc = logs && ends ? OVERTAKEN : SDM_NO_MEMORY;
  for (size_t i = 0; rc > 0 && i < count; i++) logs[i] = copies[i].log;
  for (int round = 0; rc == OVERTAKEN && round < MOST_ROUNDS; round++) {
    if ((rc = sdm_logs_cut(logs, count, ends)) == 0) rc = run_round(copies, count, fs, now, ends);
  }
  for (sdm_log_copy *c = copies; rc == 0 && c < copies + count; c++) {
    if (c->is_unsynced) rc = sdm_backup_write_state(fs, c->dir, &c->done);
    if (c->is_unsynced && rc == 0) rc = sdm_sync_files(fs, c->dir);
    c->is_unsynced = rc != 0;
  }
  sdm_free((void *)logs);
  sdm_free(ends);
  if (rc == SDM_NO_MEMORY) return sdm_no_memory();
  return rc == OVERTAKEN ? sdm_fail(SDM_BUSY, "cleanup keeps overtaking the backup; try again")
                         : rc;
}
