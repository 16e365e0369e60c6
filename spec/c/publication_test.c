/* Single-steps a writer and inspects the control page after each instruction, as a reader might. */
#include <signal.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

#include "log/stage.h"
#include "log_fixture.h"
#include "test.h"

static bool published_records_are_readable(sdm_control *c) {
  sdm_end end;
  sdm_batch batch;
  sdm_record_iter it;
  sdm_record record;
  sdm_control_read(c, &end);
  if (!CHECK(atomic_load(&c->log_end) <= sdm_end_offset(&end))) return false;
  sdm_stage_header(&end, &batch);
  int32_t published = batch.count++; /* An unpublished record may follow. */
  sdm_record_iter_init(&it, &batch, sdm_control_stage(c) + SDM_BATCH_HEADER, end.staged_bytes);
  for (int32_t i = 0; i < published; i++) {
    if (!CHECK_INT(sdm_record_next(&it, &record), 1)) return false;
  }
  return true;
}

static int append(fixture *f, bool as_batch) {
  return as_batch ? fixture_put_batch(f, 1, 1, 20, f->now) : fixture_add(f, 1);
}

static void step_through_append(bool as_batch) {
  fixture f;
  int status = 0;
  fixture_begin(&f);
  fixture_open(&f);
  pid_t writer = fork();
  if (writer == 0) {
    if (!fixture_open(&f) || append(&f, as_batch) < 0 || ptrace(PTRACE_TRACEME, 0, NULL, NULL) < 0)
      _exit(1);
    raise(SIGSTOP);
    _exit(append(&f, as_batch));
  }
  while (waitpid(writer, &status, 0) == writer && WIFSTOPPED(status)) {
    if (published_records_are_readable(f.log->control) && f.log->control->log_end < 2) {
      ptrace(PTRACE_SINGLESTEP, writer, NULL, NULL);
    } else {
      kill(writer, SIGKILL);
    }
  }
  CHECK_INT(f.log->control->log_end, 2);
  fixture_end(&f);
}

TEST(a_buffered_record_is_counted_only_after_its_bytes_are_there) { step_through_append(false); }
TEST(the_log_end_moves_only_after_the_batch_is_published) { step_through_append(true); }
