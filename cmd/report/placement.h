/* The section of a report that shows which host holds which part of the model. */
#ifndef DSTRAIN_CMD_REPORT_PLACEMENT_H
#define DSTRAIN_CMD_REPORT_PLACEMENT_H

#include <stddef.h>

struct buf;
struct subject;

/* Appends a section for each run that has a layout. */
void placement_print(const struct subject *subjects, size_t count, struct buf *out);

#endif
