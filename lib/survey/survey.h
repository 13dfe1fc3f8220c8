/*
 * Survey of a network: requests measurements of every pair alone, and of selected concurrent flows,
 * from which it infers the segments that they share. Pure: the caller runs the steps, on real or
 * simulated hosts.
 */
#ifndef DSTRAIN_LIB_SURVEY_SURVEY_H
#define DSTRAIN_LIB_SURVEY_SURVEY_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/links/links.h"

struct survey;

struct survey_params {
	double seconds;	   /* approximate time limit; 0: none */
	bool adaptive;	   /* `seconds` suits a fast LAN, and is extended for slower networks */
	double bytes;	   /* approximate limit of bytes sent; 0: none */
	double precision;  /* 95 % interval of a rate, relative: 0.05 */
	size_t concurrent; /* limit of concurrent flows; 0: none */
	bool pairs_only;   /* no competing flows */
	const char *const
		*groups; /* [hosts] racks or sites if known, entries may be NULL; or NULL */
};

enum survey_kind {
	SURVEY_PING, /* round trips of disjoint pairs, concurrently */
	SURVEY_FLOWS /* one-way transfers, all concurrent */
};

/* A flow of the next step; all run concurrently. */
struct survey_flow {
	int from, to; /* hosts */
};
struct survey_step {
	enum survey_kind kind;
	struct survey_flow *flows; /* [count], owned by the survey until the next call */
	size_t count;
	double seconds;	 /* measured window, after the flows have reached their rates */
	const char *why; /* short description, for the progress line */
};

/* Result of a flow. */
struct survey_result {
	double rtt_s, rtt_min_s;    /* round trip of a SURVEY_PING step */
	double bytes_per_s, spread; /* rate within the window; spread as in struct link_pair */
	int streams;		    /* connections that a flow uses */
};

/* Params and names [hosts] are copied. */
struct survey *survey_new(const char *const *names, size_t hosts,
			  const struct survey_params *params);
/* Returns false when the survey is complete. */
bool survey_next(struct survey *survey, struct survey_step *step);
/* Takes the results of the step that survey_next requested. */
void survey_take(struct survey *survey, const struct survey_result *results);
/* Sets the actual time and bytes so far, which otherwise are estimated. */
void survey_clock(struct survey *survey, double seconds, double bytes);

/* Results so far, complete or not. Borrowed; includes segments once survey_next has returned
 * false. */
const struct links *survey_links(const struct survey *survey);
/* Number of streams of each pair, [hosts * hosts]. 0: the pair was not measured, and its rate is
 * either unknown or estimated from similar pairs. Borrowed. */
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
