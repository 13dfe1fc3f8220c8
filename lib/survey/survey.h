/*
 * Survey of a network: requests measurements of concurrent flows, from which it infers the tree of
 * links that they share. Pure: the caller runs the steps, on real or simulated hosts.
 */
#ifndef DSTRAIN_LIB_SURVEY_SURVEY_H
#define DSTRAIN_LIB_SURVEY_SURVEY_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/links/links.h"
#include "lib/survey/survey_step.h"

struct survey;

/* Params and names [hosts] are copied. */
struct survey *survey_new(const char *const *names, size_t hosts,
			  const struct survey_params *params);
/* Returns false when the survey is complete. */
bool survey_next(struct survey *survey, struct survey_step *step);
/* Takes the results of the step that survey_next requested. */
void survey_take(struct survey *survey, const struct survey_result *results);
/* Sets the time and bytes so far, to which the limits apply. */
void survey_clock(struct survey *survey, double seconds, double bytes);

/* Results so far, complete or not. Borrowed; includes segments once survey_next has returned
 * false. */
const struct links *survey_links(const struct survey *survey);
/* Number of streams of each pair, [hosts * hosts]. 0: the pair was not measured, and its rate is
 * unknown or follows from the segments. Borrowed. */
const int *survey_streams(const struct survey *survey);
/* True if the search for shared segments was completed, within the limits of time and bytes. */
bool survey_searched(const struct survey *survey);

/* Estimated cost of a new survey, for rates of about `bytes_per_s` and round trips of `rtt_s`. */
struct survey_cost {
	size_t steps, flows;
	double seconds, bytes;
};
struct survey_cost survey_cost(const struct survey *survey, double bytes_per_s, double rtt_s);
/* Estimated remaining seconds. */
double survey_left(const struct survey *survey);
void survey_free(struct survey *survey); /* may be NULL */

#endif
