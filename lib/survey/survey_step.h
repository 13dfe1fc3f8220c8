/* The limits of a survey, the measurements that it requests, and their results. */
#ifndef DSTRAIN_LIB_SURVEY_SURVEY_STEP_H
#define DSTRAIN_LIB_SURVEY_SURVEY_STEP_H

#include <stdbool.h>
#include <stddef.h>

struct survey_params {
	double seconds;	   /* approximate time limit; 0: none */
	bool adaptive;	   /* `seconds` is extended for slow or complex networks */
	double bytes;	   /* approximate limit of bytes sent; 0: none */
	double precision;  /* 95 % interval of a rate, relative: 0.05 */
	size_t concurrent; /* limit of concurrent flows; 0: none */
	bool pairs_only;   /* measures every pair, and reports no shared links */
	bool compute_only; /* the links are known, so the workers skip the survey */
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
	bool relayed;		    /* the pair has no direct connection */
};

#endif
