#include "os/build_id.h"

#include <link.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

typedef ElfW(Phdr) program_header;
typedef ElfW(Nhdr) note_header;

typedef struct search {
  const char *address;
  const char *id;
  size_t size;
} search;

static bool contains(const struct dl_phdr_info *file, uintptr_t address) {
  for (const program_header *p = file->dlpi_phdr; p < file->dlpi_phdr + file->dlpi_phnum; p++) {
    if (p->p_type == PT_LOAD && address - (file->dlpi_addr + p->p_vaddr) < p->p_memsz) return true;
  }
  return false;
}

static void search_notes(search *s, const char *notes, size_t size, size_t alignment) {
  note_header note;
  for (size_t at = 0; at + sizeof note <= size;) {
    memcpy(&note, notes + at, sizeof note);
    size_t name = at + sizeof note;
    size_t value = (name + note.n_namesz + alignment - 1) / alignment * alignment;
    if (value + note.n_descsz > size) return;
    if (note.n_type == NT_GNU_BUILD_ID && note.n_namesz == sizeof "GNU" &&
        memcmp(notes + name, "GNU", sizeof "GNU") == 0) {
      s->id = notes + value;
      s->size = note.n_descsz;
      return;
    }
    at = (value + note.n_descsz + alignment - 1) / alignment * alignment;
  }
}

static int search_file(struct dl_phdr_info *file, size_t size, void *context) {
  (void)size;
  search *s = context;
  if (!contains(file, (uintptr_t)s->address)) return 0;
  for (const program_header *p = file->dlpi_phdr; p < file->dlpi_phdr + file->dlpi_phnum; p++) {
    uintptr_t start = file->dlpi_addr + p->p_vaddr;
    if (p->p_type != PT_NOTE || !contains(file, start)) continue;
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the loader reports addresses as integers. */
    search_notes(s, (const char *)start, p->p_memsz, p->p_align == 8 ? 8 : 4);
  }
  return 1;
}

const char *sdm_build_id(const void *address, size_t *size) {
  search s = {.address = address};
  dl_iterate_phdr(search_file, &s);
  *size = s.size;
  return s.id;
}
