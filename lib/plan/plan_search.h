/* Local search for a better rank order: applies small changes and keeps those that are no worse. */
#ifndef DSTRAIN_LIB_PLAN_PLAN_SEARCH_H
#define DSTRAIN_LIB_PLAN_PLAN_SEARCH_H

#include <stdbool.h>
#include <stdint.h>

struct plan_search {
	int *order; /* [world] in: start; out: the best found */
	int world;
	bool ring; /* the first rank follows the last: parts may be reversed or moved */
	double (*seconds)(void *arg, const int *order);
	void *arg;
	uint64_t seed;
	double deadline; /* by clock_now */
};

/* Runs until it stops improving or reaches the deadline. Returns the cost of the order in seconds.
 */
double plan_search_run(struct plan_search *search);

#endif
