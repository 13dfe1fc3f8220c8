/* Escapes text for HTML. */
#ifndef DSTRAIN_CMD_REPORT_HTML_H
#define DSTRAIN_CMD_REPORT_HTML_H

struct buf;

void html_text(struct buf *out, const char *text); /* also safe in a quoted attribute */
/* Prints <TAG>TEXT</TAG>. `text` may be NULL. */
void html_element(struct buf *out, const char *tag, const char *text);
/* Escapes JSON so that it cannot end its script element. */
void html_json(struct buf *out, const char *json);

#endif
