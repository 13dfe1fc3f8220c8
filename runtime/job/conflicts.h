/* The combinations of features and strategies that are refused, as far as the recipe and the flags
 * reveal them. dstrain-combinations(7) is generated from these tables. */
#ifndef DSTRAIN_RUNTIME_JOB_CONFLICTS_H
#define DSTRAIN_RUNTIME_JOB_CONFLICTS_H

#include <stdbool.h>
#include <stdint.h>

#include "runtime/sync/core/feature.h"

struct error;
struct job;
struct problems;
struct settings;

struct feature {
	const char *key; /* the recipe key or the flag */
	const char *noun, *remedy;
	const char *reason; /* for a strategy that has it in `excludes`; may be NULL */
	bool owns_message;  /* a conflict with the strategy is reported at `key` */
};
extern const struct feature job_feature_table[FEATURE_COUNT];

/* Returns the features that the job uses. Parts without an entry are allowed. */
uint64_t job_features(const struct job *job);
/* Returns the features that cannot be combined with a feature. */
uint64_t conflicts_of_feature(enum feature_id id);
/* Returns the features that the job's strategy, with its options, does not support. */
uint64_t conflicts_of_strategy(const struct job *job);
/* Adds a problem for each conflict within the job. */
void conflicts_report(const struct job *job, const struct settings *resolved,
		      struct problems *problems);
/* Fails if the job cannot also have the features `added`, such as those of flags. */
int conflicts_check(const struct job *job, uint64_t added, struct error *err);
bool job_allows(const struct job *job, uint64_t added); /* likewise, without a message */
/* Returns true if the job would be valid with `sync: auto`, and would then follow a fixed plan. */
bool job_allows_fixed_plan(const struct job *job);

#endif
