/* The plans that the ranks of a run with a named strategy take as they train. plan.json has the
 * plan in force, and lists all of them as "replans", in the format of lib/plan/choice.h. */
#ifndef DSTRAIN_CMD_TRAIN_PLAN_REPLANS_H
#define DSTRAIN_CMD_TRAIN_PLAN_REPLANS_H

#include <stdint.h>

struct error;
struct json;
struct train;

/* Returns to the plan that was in force at the checkpoint from which the next attempt starts. */
int replans_rewind(struct train *train, struct error *err);
/* Validates, logs and stores a CONTROL_DECISION, whose step counts from `steps_before`. */
int replans_add(struct train *train, const struct json *message, uint64_t steps_before,
		struct error *err);

#endif
