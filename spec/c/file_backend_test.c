/* A tier in a directory, whose marker two stores replace at the same time. */
#include "remote/file_backend.h"

#include <string.h>

#include "base/buf.h"
#include "test.h"

static char root[256];

static int put_marker(const char *text);

/* The first store is suspended whenever it reads its text, and the other overtakes it. */
static int read_text(void *text, void *bytes, size_t size, int64_t position) {
  if (strcmp(text, "first") == 0) CHECK_INT(put_marker("the longer second"), 0);
  memcpy(bytes, (const char *)text + position, size);
  return 0;
}

static int put_marker(const char *text) {
  sdm_object_request r = {.op = SDM_OBJECT_PUT,
                          .key = SDM_TIER_MARKER,
                          .size = (int64_t)strlen(text),
                          .source = read_text,
                          .context = (void *)text};
  return sdm_file_backend_request(sdm_fs_posix(), root, &r);
}

static int collect(void *text, const void *bytes, size_t size) {
  return sdm_buf_append(text, bytes, size);
}

TEST(overlapping_markers_do_not_mix) {
  const char *directory = getenv("TMPDIR");
  snprintf(root, sizeof root, "%s/sediment-tier.XXXXXX", directory ? directory : "/tmp");
  if (!CHECK(mkdtemp(root))) return;
  CHECK_INT(put_marker("first"), 0);

  sdm_buf text = SDM_BUF_INIT;
  sdm_object_request r = {
      .op = SDM_OBJECT_GET, .key = SDM_TIER_MARKER, .size = -1, .sink = collect, .context = &text};
  CHECK_INT(sdm_file_backend_request(sdm_fs_posix(), root, &r), 0);
  CHECK(text.size == 5 && memcmp(text.data, "first", 5) == 0);
  sdm_buf_free(&text);

  /* This fails if a temporary file is left. */
  r = (sdm_object_request){.op = SDM_OBJECT_DELETE, .key = SDM_TIER_MARKER};
  CHECK_INT(sdm_file_backend_request(sdm_fs_posix(), root, &r), 0);
  CHECK_INT(sdm_fs_posix()->remove_dir(sdm_fs_posix(), root), 0);
}
