/* The files are read for every request, which costs far less than the request, so a change takes
** effect at once whatever it does to the file's size and times. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/text.h"
#include "os/user_file.h"
#include "s3/s3.h"

enum { SETTLE_MS = 2000 };

static char *trim(char *text) {
  text += strspn(text, " \t");
  size_t size = strlen(text);
  while (size > 0 && strchr(" \t", text[size - 1])) size--;
  text[size] = 0;
  return text;
}

/* A comment takes a whole line or follows a space, so that a secret can contain these signs. */
static void strip_comment(char *line) {
  for (char *p = line; *p; p++) {
    if (strchr("#;", *p) && (p == line || strchr(" \t", p[-1]))) {
      *p = 0;
      return;
    }
  }
}

/* The config file calls its sections "profile NAME", although "default" needs no prefix. */
static bool is_section(char *title, bool is_config, const char *name) {
  title[strcspn(title, "]")] = 0;
  title = trim(title);
  bool prefixed = strncmp(title, "profile ", 8) == 0 || strncmp(title, "profile\t", 8) == 0;
  if (is_config && prefixed) return strcmp(trim(title + 8), name) == 0;
  return strcmp(title, name) == 0 && (!is_config || strcmp(name, "default") == 0);
}

/* A setting without a value is the parent of the lines that are indented further. */
static int parse(s3_profile *p, char *text, bool is_config, const char *name) {
  const char *parent = "";
  size_t parent_indent = 0;
  bool selected = false;
  char *rest = NULL;
  int rc = 0;
  if (strncmp(text, "\xef\xbb\xbf", 3) == 0) text += 3;
  for (char *line; rc == 0 && (line = strtok_r(text, "\r\n", &rest)) != NULL; text = NULL) {
    size_t indent = strspn(line, " \t");
    strip_comment(line);
    char *value = strchr(line, '=');
    if (line[indent] == '[') {
      selected = is_section(line + indent + 1, is_config, name);
      parent = "";
    } else if (selected && value) {
      *value = 0;
      value = trim(value + 1);
      line = trim(line);
      for (char *c = line; *c; c++) *c = (char)sdm_lower(*c);
      if (indent <= parent_indent) parent = "";
      rc = sdm_buf_printf(&p->pairs, "%s%s%s%c%s%c", parent, *parent ? "." : "", line, 0, value, 0);
      if (!*parent && !*value) parent = line, parent_indent = indent;
    }
  }
  return rc;
}

int s3_profile_read(s3_profile *p, const char *path, bool is_config, const char *name) {
  sdm_buf text = SDM_BUF_INIT;
  sdm_buf_clear(&p->pairs);
  if (!*path) path = is_config ? "~/.aws/config" : "~/.aws/credentials";
  sdm_user_file_path(path, p->path, sizeof p->path);
  int rc = sdm_user_file_read(p->path, &text);
  if (rc != 0 && rc != SDM_NO_MEMORY) rc = sdm_fail_within(SDM_UNAUTHORIZED, "no credentials: ");
  if (rc == 0) rc = parse(p, (char *)text.data, is_config, name);
  sdm_buf_free(&text);
  return rc;
}

const char *s3_profile_get(const s3_profile *p, const char *name) {
  const char *found = "";
  for (size_t at = 0; at < p->pairs.size;) {
    const char *key = (char *)p->pairs.data + at, *value = key + strlen(key) + 1;
    if (strcmp(key, name) == 0) found = value;
    at += strlen(key) + strlen(value) + 2;
  }
  return found;
}

bool s3_profile_is_changing(const s3_profile *p) {
  return llabs(sdm_wall_ms() - sdm_user_file_changed_ms(p->path)) < SETTLE_MS;
}
