/* Schedules of ds_sync: the groups of each step. */
#ifndef DSTRAIN_RUNTIME_DS_SCHEDULE_H
#define DSTRAIN_RUNTIME_DS_SCHEDULE_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/config/opt.h"
#include "lib/plan/groups.h"

struct error;
struct settings;
struct sync_env;

enum ds_schedule_kind {
	DS_PLANNED, /* as planned; DS_RADIX without a plan */
	DS_RADIX,
	DS_RANDOM,
	DS_ROTATING
};
extern const char *const ds_schedule_names[]; /* NULL-terminated, for option tables */

struct ds_schedule_params {
	int kind; /* enum ds_schedule_kind */
	struct opt_counts radix;
	size_t group;
};

/* A zeroed struct is valid. */
struct ds_schedule {
	struct schedule fixed; /* if it has no phases, each step draws random groups */
	struct partition drawn;
	bool planned; /* `fixed` comes from the plan */
	uint64_t seed;
};

/* Makes sync.group select rotating groups. Warns about a schedule that ignores it. */
void ds_schedule_imply(struct settings *given);
/* Returns false if a radix is set, because it overrides any plan. */
bool ds_schedule_wants_plan(const struct ds_schedule_params *params);
/* Fails if the groups do not fit the number of ranks, or if the schedule takes no radix. */
int ds_schedule_init(struct ds_schedule *schedule, const struct ds_schedule_params *params,
		     const struct sync_env *env, struct error *err);
/* Returns the groups of a step, valid until the next call. */
const struct partition *ds_schedule_at(struct ds_schedule *schedule, uint64_t step);
void ds_schedule_release(struct ds_schedule *schedule);

#endif
