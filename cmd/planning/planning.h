/* The entry to the planners of lib/plan, for `plan`, `run` and `resume`. The planner of stages has
 * other inputs; see mesh_layout.h. */
#ifndef DSTRAIN_CMD_PLANNING_PLANNING_H
#define DSTRAIN_CMD_PLANNING_PLANNING_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/plan/aggregation.h"
#include "lib/plan/choice.h"
#include "lib/plan/plan.h"

struct job;
struct job_load;
struct json;
struct workload;
struct workload_env;

#define PLANNING_NONE "none" /* kind in plan.json if no plan fits the recipe */

/* The record and the explanation of a run's plan. Zeroed is valid. */
struct planning {
	struct json *record; /* new plan.json; NULL: none */
	char *why;	     /* one-line explanation of the choice; may be NULL */
	char *compression;   /* cost or benefit of compression; may be NULL */
	bool warns;	     /* the recipe's compression slows the run down */
	size_t count;	     /* parameters that the ranks exchange; 0: unknown */
};

/* Chooses the plan of a run, and replaces sync.strategy `auto` in the recipe with its strategy.
 * Leaves *plan unchanged if none fits. Releases the workload. Logs failures and returns the exit
 * status. */
int planning_choose(struct planning *out, struct plan *plan, struct workload *workload);
/* Continues without a plan: ranks keep their order, and strategy `auto` becomes its default. */
void planning_skip(struct planning *out, struct job_load *load, const char *why);
/* Records that there is no plan, so that a resumed run does not look for one. */
void planning_record_none(struct planning *out);
/* Returns false for strategies that take only the links or the order of ranks from the plan. */
bool planning_predicts(const struct plan *plan, const struct job *job);
/* True if the job would use a plan, but the user has asked for neither a plan nor links. */
bool planning_is_optional(const struct job *job);
void planning_release(struct planning *planning);

/* Replaces compress.scheme `auto` in a recipe that names its strategy, and logs the choice. The
 * world is 0 if all ranks are on one host. */
void planning_choose_scheme(const struct workload_env *env);
/* Returns true and sets *out if the job is predicted to be faster on fewer hosts, with at least
 * `fewest` ranks. Returns false if that cannot be determined quickly. `remote`: some hosts are not
 * this machine. */
bool planning_choose_hosts(struct choice *out, struct workload *workload, int fewest, bool remote);
/* Explains the aggregators that the ranks choose for `count` parameters; NULL: there are none.
 * `plan` and env->links may be NULL. Caller frees. */
char *planning_explain_aggregation(const struct workload_env *env, const struct plan *plan,
				   size_t count);

/* The candidates of all planners, for `dstrain plan`. Zeroed is valid. */
struct planning_survey {
	struct plan_list list;
	struct choices choices; /* of `--auto`; may be empty */
	struct aggregation_env rounds;
	struct aggregation aggregation; /* zeroed unless the recipe may have aggregators */
	char *advice, *verdict;		/* NULL: none */
};

/* `rank_s`: as workload_rank_seconds; NULL skips the search of `--auto`. Logs failures and returns
 * the exit status. */
int planning_survey(struct planning_survey *out, struct workload *workload, const double *rank_s);
void planning_survey_release(struct planning_survey *survey);

#endif
