#include <expat.h>

#include "base/mem.h"
#include "s3/s3.h"

typedef struct parse {
  s3_visitor *visit;
  void *context;
  sdm_buf text;
  int rc;
} parse;

static void on_start(void *data, const char *name, const char **attributes) {
  (void)name, (void)attributes;
  sdm_buf_clear(&((parse *)data)->text);
}

static void on_text(void *data, const char *text, int size) {
  parse *p = data;
  if (p->rc == 0) p->rc = sdm_buf_append(&p->text, text, (size_t)size);
}

static void on_end(void *data, const char *name) {
  parse *p = data;
  on_text(p, "", 1);
  if (p->rc == 0) p->rc = p->visit(p->context, name, (char *)p->text.data);
  sdm_buf_clear(&p->text);
}

int s3_parse_xml(const sdm_buf *xml, s3_visitor *visit, void *context) {
  parse p = {visit, context, SDM_BUF_INIT, 0};
  XML_Parser parser = XML_ParserCreate(NULL);
  if (!parser) return sdm_no_memory();
  XML_SetUserData(parser, &p);
  XML_SetElementHandler(parser, on_start, on_end);
  XML_SetCharacterDataHandler(parser, on_text);
  if (XML_Parse(parser, (char *)xml->data, (int)xml->size, 1) != XML_STATUS_OK && p.rc == 0) {
    p.rc = sdm_fail(SDM_IO, "the response is not valid XML");
  }
  XML_ParserFree(parser);
  sdm_buf_free(&p.text);
  return p.rc;
}
