/* Escapes text for HTML, and fills in the template of the report and the simulation page. */
#ifndef DSTRAIN_CMD_REPORT_HTML_H
#define DSTRAIN_CMD_REPORT_HTML_H

#include <stdbool.h>

#include "lib/base/buf.h"

void html_text(struct buf *out, const char *text); /* also safe in a quoted attribute */
/* Prints <TAG>TEXT</TAG>. `text` may be NULL. */
void html_element(struct buf *out, const char *tag, const char *text);
/* Escapes JSON so that it cannot end its script element. */
void html_json(struct buf *out, const char *json);

/* The variable parts of page.html. PAGE_FIGURES is JSON, and the others are HTML. */
enum { PAGE_TITLE, PAGE_WHEN, PAGE_ERRORS, PAGE_CAVEATS, PAGE_RESULTS, PAGE_RECIPES, PAGE_FIGURES };

struct template
{
	struct buf parts[PAGE_FIGURES + 1];
	const char *script; /* runs after Chart.js, and draws the JSON in {{figures}} */
	bool serves;	    /* the script may poll its server for updates */
};

void template_print(struct template *template, struct buf *out); /* releases the parts */

#endif
