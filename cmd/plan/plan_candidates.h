/* The table of candidates that `dstrain plan` prints. */
#ifndef DSTRAIN_CMD_PLAN_PLAN_CANDIDATES_H
#define DSTRAIN_CMD_PLAN_PLAN_CANDIDATES_H

#include <stdbool.h>

struct plan_list;
struct table;

/* `coded` adds a column for the time of the codec. */
void plan_candidates_table(struct table *table, const struct plan_list *list, bool coded);

#endif
