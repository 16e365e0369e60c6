#include "remote/remote.h"

#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/library.h"
#include "base/mem.h"
#include "base/text.h"
#include "os/thread.h"
#include "remote/file_backend.h"

#define LOWER_AND_DIGITS "abcdefghijklmnopqrstuvwxyz0123456789"
#define FIELD(name) offsetof(sdm_remote_settings, name), sizeof((sdm_remote_settings *)0)->name

static const struct {
  const char *name;
  size_t offset, size;
} OPTIONS[] = {
    {SDM_REMOTE_URL, FIELD(url)},
    {"remote.storage.s3.endpoint", FIELD(endpoint)},
    {"remote.storage.s3.region", FIELD(region)},
    {"remote.storage.s3.ca.bundle", FIELD(ca_bundle)},
    {"remote.storage.s3.addressing.style", FIELD(addressing_style)},
    {"remote.storage.s3.access.key.id", FIELD(credentials.access_key_id)},
    {"remote.storage.s3.secret.access.key", FIELD(credentials.secret_access_key)},
    {"remote.storage.s3.session.token", FIELD(credentials.session_token)},
    {"remote.storage.s3.profile", FIELD(credentials.profile)},
    {"remote.storage.s3.credentials.file", FIELD(credentials.file)},
    {NULL, 0, 0},
};
_Static_assert(sizeof OPTIONS / sizeof *OPTIONS == SDM_REMOTE_OPTIONS + 1, "one for each option");

#define IS_FIELD(index, name) (OPTIONS[index].offset == offsetof(sdm_remote_settings, name))

struct sdm_remote {
  atomic_int refs;
  uint64_t id;
  sdm_fs *fs;
  sdm_mutex lock;
  sdm_remote_settings settings;
  sdm_remote_traits traits;
};

sdm_remote *sdm_remote_new(sdm_fs *fs) {
  static _Atomic uint64_t count;
  sdm_remote *r = sdm_calloc(1, sizeof *r);
  if (!r) return NULL;
  r->id = ++count;
  r->fs = sdm_fs_ref(fs);
  r->settings.timeout_ms = 30000;
  r->settings.traits = &r->traits;
  sdm_mutex_init(&r->lock);
  return sdm_remote_ref(r);
}

sdm_remote *sdm_remote_copy(sdm_remote *from) {
  sdm_remote *r = sdm_remote_new(from->fs);
  if (!r) return NULL;
  sdm_mutex_lock(&from->lock);
  r->settings = from->settings;
  sdm_mutex_unlock(&from->lock);
  r->settings.traits = &r->traits;
  return r;
}

sdm_remote *sdm_remote_ref(sdm_remote *r) {
  if (r) atomic_fetch_add(&r->refs, 1);
  return r;
}

void sdm_remote_unref(sdm_remote *r) {
  if (!r || atomic_fetch_sub(&r->refs, 1) != 1) return;
  sdm_fs_unref(r->fs);
  sdm_mutex_destroy(&r->lock);
  sdm_free(r);
}

uint64_t sdm_remote_id(const sdm_remote *r) { return r->id; }

const char *sdm_remote_option_name(size_t index) { return OPTIONS[index].name; }

static const char *directory_of(const char *url) {
  return strncmp(url, "file:///", 8) == 0 ? url + 7 : NULL;
}

static const char *url_problem(const char *url) {
  const char *directory = directory_of(url);
  if (directory) return directory[strspn(directory, "/")] ? NULL : "a directory below / expected";
  if (strncmp(url, "s3://", 5) != 0) return "file:///path or s3://bucket/prefix expected";
  if (strpbrk(url, "@?")) return "it is saved, so it must not contain credentials or a query";
  size_t bucket = strspn(url + 5, LOWER_AND_DIGITS ".-");
  const char *prefix = url + 5 + bucket;
  if (bucket < 3 || bucket > 63 || (*prefix && *prefix != '/')) {
    return "a bucket name has 3 to 63 of the characters a-z 0-9 . -";
  }
  bool ambiguous = strstr(prefix, "//") || strstr(prefix, "/.");
  return ambiguous ? "no part of the prefix may be empty or start with a dot" : NULL;
}

/* Needs the lock. What was learned about one location says nothing about another. */
static void assign(sdm_remote *r, size_t i, const char *value, size_t size) {
  char *field = (char *)&r->settings + OPTIONS[i].offset;
  bool changes = strlen(field) != size || strncmp(field, value, size) != 0;
  snprintf(field, size + 1, "%s", value);
  if (!changes || !(IS_FIELD(i, url) || IS_FIELD(i, endpoint))) return;
  sdm_remote_traits *t = &r->traits;
  t->rejects_checksums = t->needs_virtual_host = false;
  t->has_version_ids = t->asked_about_versioning = false;
  t->versioning = SDM_VERSIONING_UNKNOWN;
}

int sdm_remote_set(sdm_remote *r, const char *name, const char *value) {
  size_t i = 0, size = strnlen(value, sizeof r->settings);
  while (OPTIONS[i + 1].name && strcmp(OPTIONS[i].name, name) != 0) i++;
  const char *problem = size >= OPTIONS[i].size ? "it is too long" : NULL;
  for (size_t at = 0; !problem && at < size; at++) {
    if ((unsigned char)value[at] < ' ') problem = "it contains a control character";
  }
  if (!problem && i == 0) problem = url_problem(value);
  if (!problem && IS_FIELD(i, addressing_style) && size > 0 &&
      !sdm_is_listed(value, size, SDM_ADDRESSING_STYLES)) {
    problem = "auto, path or virtual expected";
  }
  if (problem) return sdm_fail(SDM_MISUSE, "option '%s': %s", name, problem);
  if (!r) return 0;
  while (i == 0 && value[size - 1] == '/') size--;
  sdm_mutex_lock(&r->lock);
  assign(r, i, value, size);
  sdm_mutex_unlock(&r->lock);
  return 0;
}

void sdm_remote_configure(sdm_remote *r, const char *const values[SDM_REMOTE_OPTIONS],
                          int64_t timeout_ms) {
  sdm_remote_credentials *c = &r->settings.credentials;
  sdm_mutex_lock(&r->lock);
  for (size_t i = 1; i < SDM_REMOTE_OPTIONS; i++) {
    bool names_identity = IS_FIELD(i, credentials.access_key_id) ||
                          IS_FIELD(i, credentials.profile) || IS_FIELD(i, credentials.file);
    if (values[i] && names_identity) memset(c, 0, sizeof *c);
    if (values[i] && IS_FIELD(i, credentials.secret_access_key) &&
        strcmp(values[i], c->secret_access_key) != 0) {
      *c->session_token = 0;
    }
  }
  for (size_t i = 1; i < SDM_REMOTE_OPTIONS; i++) {
    if (values[i]) assign(r, i, values[i], strlen(values[i]));
  }
  r->settings.timeout_ms = timeout_ms;
  sdm_mutex_unlock(&r->lock);
}

sdm_versioning sdm_remote_versioning(sdm_remote *r) { return (sdm_versioning)r->traits.versioning; }

bool sdm_remote_url(sdm_remote *r, char out[SDM_URL_MAX + 1]) {
  sdm_mutex_lock(&r->lock);
  memcpy(out, r->settings.url, sizeof r->settings.url);
  sdm_mutex_unlock(&r->lock);
  return *out;
}

bool sdm_remote_is_directory(sdm_remote *r) {
  char url[SDM_URL_MAX + 1];
  return sdm_remote_url(r, url) && directory_of(url);
}

/* The module lies next to the Lua module, or for a C program on the library path. */
static int load_s3(void *_Atomic *slot) {
  static const char ENTRY[] = "sediment_s3_request_2";
  char path[4096];
  Dl_info self;
  if (*slot) return 0;
  const char *slash = dladdr(ENTRY, &self) ? strrchr(self.dli_fname, '/') : NULL;
  if (slash && strcmp(slash, "/core.so") == 0) {
    snprintf(path, sizeof path, "%.*s/s3.so", (int)(slash - self.dli_fname), self.dli_fname);
  } else {
    snprintf(path, sizeof path, "libsediment-s3.so");
  }
  if (sdm_library_find(path, ENTRY, slot) == 0) return 0;
  return sdm_fail_within(SDM_UNSUPPORTED,
                         "s3:// needs the S3 module; build Sediment with libcurl, libcrypto and "
                         "Expat, or install the rock sediment-s3: ");
}

static int s3_request(const sdm_remote_settings *settings, sdm_object_request *request) {
  static void *_Atomic entry;
  char message[SDM_MESSAGE_MAX] = "";
  int rc = load_s3(&entry);
  if (rc == 0) rc = ((__typeof__(&sediment_s3_request_2))entry)(settings, request, message);
  return rc < 0 && *message ? sdm_fail(rc, "%s/%s: %s", settings->url, request->key, message) : rc;
}

int sdm_remote_request(sdm_remote *r, sdm_object_request *request) {
  sdm_mutex_lock(&r->lock);
  sdm_remote_settings settings = r->settings;
  sdm_mutex_unlock(&r->lock);
  const char *directory = directory_of(settings.url);
  if (directory) return sdm_file_backend_request(r->fs, directory, request);
  if (!*settings.url) return sdm_fail(SDM_UNAVAILABLE, "the store has no " SDM_REMOTE_URL);
  return s3_request(&settings, request);
}
