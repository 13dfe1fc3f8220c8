/* The HTML template and style sheet that the report and the simulation page share. */
#ifndef DSTRAIN_CMD_REPORT_TEMPLATE_H
#define DSTRAIN_CMD_REPORT_TEMPLATE_H

#include <stdbool.h>

#include "lib/base/buf.h"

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
