/* The report as one HTML page. */
#ifndef DSTRAIN_CMD_REPORT_PAGE_H
#define DSTRAIN_CMD_REPORT_PAGE_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct subject;

/* Appears near the start of every page, so that a report only overwrites other reports. */
#define PAGE_MARK "<meta name=\"generator\" content=\"dstrain"

struct page {
	struct subject *subjects;
	size_t count;
	const char *title; /* NULL: the names of the runs */
	bool serves;	   /* the page polls its server for updates */
};

/* These also load the predictions of the only or the best run, once it has ended. */
void page_print(const struct page *page, struct buf *out);
void page_print_figures(const struct page *page, struct buf *out); /* the page's data, as JSON */

#endif
