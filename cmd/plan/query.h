/* The request and the result of `dstrain plan`. */
#ifndef DSTRAIN_CMD_PLAN_QUERY_H
#define DSTRAIN_CMD_PLAN_QUERY_H

#include "cmd/planning/planning.h"
#include "cmd/planning/workload.h"
#include "cmd/recipe/job_load.h"
#include "lib/base/buf.h"
#include "lib/protocol/rank_plan.h"
#include "runtime/job/job_network.h"

struct flags;
struct pattern;
struct table;

enum { QUERY_ROWS = 5 }; /* best candidates shown without --all */

struct query {
	const struct flags *common;
	bool all; /* show every candidate and column */
	struct job_load load;
	struct rank_plan network; /* of the hosts that take part */
	size_t *slots;		  /* [hosts] */
	struct workload workload;
	double *rank_s; /* [world] compute times; NULL if `--auto` does not apply */
	bool measured;	/* the compute time, on this machine */
	struct planning_survey survey;
	struct buf overlay; /* of the recipe's strategy; empty: none */
};

/* Prints the candidates that a run of the recipe would choose among. */
struct query_report {
	void (*print_diagram)(const struct query *query);
	void (*table)(struct table *table, const struct query *query); /* the chosen row first */
	void (*print_choice)(const struct query *query);
	void (*add_json)(struct json *to, const struct query *query);
};

extern const struct query_report plan_auto_report, plan_candidates_report;

bool query_is_reference(const struct plan *plan); /* the baseline: a ring in rank order */
double query_gain(const struct query *query);	  /* speed-up of the best plan over the baseline */
/* Prints a line, which is wrapped at the terminal's width without --all. */
void query_print(const struct query *query, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Returns the plan that predicts a run of the recipe, or NULL; without a recipe, the best plan. */
const struct plan *query_followed(const struct query *query);
struct compress_network query_network(const struct query *query); /* requires a recipe */
/* `faster` may be NULL. */
void query_print_diagram(const struct query *query, const struct pattern *pattern,
			 const struct pattern *faster);

#endif
