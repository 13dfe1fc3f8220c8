/* The output of `dstrain plan --auto`. */
#ifndef DSTRAIN_CMD_PLAN_PLAN_AUTO_H
#define DSTRAIN_CMD_PLAN_PLAN_AUTO_H

struct job;
struct query_report;

const struct query_report *plan_auto_report(const struct job *job); /* NULL: its plan is fixed */

#endif
