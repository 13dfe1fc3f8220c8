/* Display names of communication plans, and a legend for the table of `dstrain plan`. */
#ifndef DSTRAIN_CMD_CLI_PLAN_LABEL_H
#define DSTRAIN_CMD_CLI_PLAN_LABEL_H

struct plan;
struct plan_list;

/* Returns the display form of a plan's name or a decision's reason, not for JSON. Caller frees. */
char *plan_label(const char *name);
/* Explains the table's columns, and the terms that occur in the labels of these plans. */
void plan_label_legend(const struct plan_list *list);
/* Explains the step factor and the terms of a plan and of another label, and mentions --all. */
void plan_label_brief_legend(const struct plan *chosen, const char *other);

#endif
