/* Recipes of the reported runs. */
#ifndef DSTRAIN_CMD_REPORT_DIFFERENCES_H
#define DSTRAIN_CMD_REPORT_DIFFERENCES_H

#include <stddef.h>

struct buf;
struct subject;

/* Prints HTML: the recipe of a single run, or a table of the keys that differ between runs. */
void differences_print(const struct subject *subjects, size_t count, struct buf *out);

#endif
