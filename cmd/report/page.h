/* The report as one HTML page. */
#ifndef DSTRAIN_CMD_REPORT_PAGE_H
#define DSTRAIN_CMD_REPORT_PAGE_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct subject;

/* Appears near the start of every page, so that a report only overwrites other reports. */
#define PAGE_MARK "<meta name=\"generator\" content=\"dstrain"

/* If `serves` is true, the page polls its server for updates. */
void page_print(const struct subject *subjects, size_t count, bool serves, struct buf *out);
/* Prints the data of the page as JSON. */
void page_print_figures(const struct subject *subjects, size_t count, bool serves, struct buf *out);

#endif
