/* The output of `dstrain plan` for a run with a fixed plan. */
#ifndef DSTRAIN_CMD_PLAN_PLAN_CANDIDATES_H
#define DSTRAIN_CMD_PLAN_PLAN_CANDIDATES_H

#include "cmd/plan/query.h"

extern const struct query_report plan_candidates_report;

#endif
