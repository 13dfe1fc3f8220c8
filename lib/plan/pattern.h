/* A description of a strategy for the user: which ranks synchronise, and how often. Pure. */
#ifndef DSTRAIN_LIB_PLAN_PATTERN_H
#define DSTRAIN_LIB_PLAN_PATTERN_H

#include "lib/plan/groups.h"

/* If there is a `text`, it is shown instead of the names in `groups`. */
struct pattern_row {
	char *when; /* "every 8 steps"; NULL: the only group has the neighbours of `rank` */
	int rank;
	char *text;
	struct partition groups; /* need not cover all ranks */
};

/* Owns all pointers. Zeroed is valid. */
struct pattern {
	char *title;
	struct pattern_row *rows;
	size_t count;
	bool keeps_order; /* an allreduce of all ranks follows the order of the hosts */
};

/* These add a row that occurs every `period` steps; 0: at no fixed steps. */
void pattern_add_text(struct pattern *pattern, size_t period, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void pattern_add_groups(struct pattern *pattern, size_t period, const struct partition *groups);
void pattern_add_group(struct pattern *pattern, size_t period, const int *ranks, int count);

/* Adds each distinct phase once, with its share of the steps. */
void pattern_add_schedule(struct pattern *pattern, const struct schedule *schedule);
void pattern_add_neighbours(struct pattern *pattern, int rank, const int *ranks, int count);
void pattern_release(struct pattern *pattern);

#endif
