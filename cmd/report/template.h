/* The HTML template and style sheet that the report and the simulation page share. */
#ifndef DSTRAIN_CMD_REPORT_TEMPLATE_H
#define DSTRAIN_CMD_REPORT_TEMPLATE_H

#include <stdbool.h>
#include <stddef.h>

struct buf;

struct template_field {
	const char *name; /* replaces {{name}} in page.html */
	void (*print)(const void *page, struct buf *out);
};

struct template
{
	const struct template_field *fields; /* missing fields stay empty */
	size_t count;
	const char *script; /* runs after Chart.js, and draws the JSON in {{figures}} */
	bool serves;	    /* the script may poll its server for updates */
};

void template_print(const struct template *template, const void *page, struct buf *out);

#endif
