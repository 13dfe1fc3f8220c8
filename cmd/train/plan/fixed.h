/* The planner that fixes the plan of an attempt before its workers train. */
#ifndef DSTRAIN_CMD_TRAIN_PLAN_FIXED_H
#define DSTRAIN_CMD_TRAIN_PLAN_FIXED_H

#include "cmd/train/state/planner.h"

extern const struct planner fixed_planner;

enum network_source fixed_source(const struct train *train);

#endif
