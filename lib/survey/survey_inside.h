/* Internal to the survey_*.c files. */
#ifndef DSTRAIN_LIB_SURVEY_SURVEY_INSIDE_H
#define DSTRAIN_LIB_SURVEY_SURVEY_INSIDE_H

#include <stdint.h>

#include "lib/links/links.h"
#include "lib/survey/survey_step.h"

enum { SURVEY_LARGE = 24 }; /* hosts, above which only some pairs are measured */
#define SURVEY_FULL    0.85 /* fraction of the expected rate that counts as full, given noise */
#define SURVEY_DEFICIT 0.90 /* a sum below this fraction of the expected one falls short */
#define SURVEY_FAR_S   0.01 /* round trip from which a pair is far apart */
#define SURVEY_UNKNOWN 1e15 /* rate in the model of a pair without any estimate */

struct flow_net;

/* A step, queued or requested. */
struct survey_trial {
	struct survey_step step; /* owns its flows */
	double *rates;		 /* [count]; NAN: unknown */
	bool repeated;		 /* by the search for segments */
	double cost_s;		 /* estimated duration */
};

struct reading {
	double bytes_per_s, spread;
	size_t trial;
};

/* Measurements of an ordered pair. */
struct measured {
	struct reading *readings; /* [count], owned */
	unsigned count, failures;
	bool settled; /* its readings without competing flows agree */
	unsigned judged,
		version; /* number of readings and version of the model at the last evaluation */
	double best;	 /* the highest reading; NAN: none */
	double hint;	 /* rate between its clusters; NAN: unknown */
};

enum survey_direction { SURVEY_UP, SURVEY_DOWN, SURVEY_DIRECTIONS };

/* Hosts that may share an uplink. */
enum suspect_kind {
	SUSPECT_SLOW,	 /* from rates alone: slower to others than among each other */
	SUSPECT_GUESSED, /* from the order of hosts */
	SUSPECT_FOUND,	 /* from a set of flows that fell short */
	SUSPECT_DOUBTFUL /* possibly part of another cluster; inconclusive alone */
};
struct suspect {
	enum suspect_kind kind;
	bool *members; /* [hosts], owned */
	size_t size;
	bool proven;			   /* in at least one direction */
	bool retried;			   /* its other direction */
	unsigned tried[SURVEY_DIRECTIONS]; /* bits of enum segment_test_kind */
};

/* Search for the number of concurrent flows that the hosts sustain: halves a round until that no
 * longer helps. */
enum { RUNGS = 12 };
struct ladder {
	size_t rungs, sizes[RUNGS], firsts[RUNGS]; /* concurrent flows, the first of its trials */
	double sums[RUNGS], best, most; /* rates: sum of each round, best flow, best sum */
	bool done;
};

/* Hierarchy of clusters, from rates. */
struct survey_levels {
	int *cluster;	   /* [hosts] of this level; NULL: not begun */
	int count;	   /* clusters */
	bool *doubtful;	   /* [hosts] its cluster could be in either of several */
	double *up, *down; /* [hosts] best rate of its cluster on the level below */
};

/* A test of two or three steps, whose sums may fall short of the expected ones. */
enum segment_test_kind {
	TEST_NONE = 0,
	TEST_SPREAD = 1, /* one flow to each of the other clusters */
	TEST_ALL = 2,	 /* one flow of each member */
	TEST_HALVES = 4, /* half of the members are enough to fill it */
	TEST_JOIN = 8	 /* tests whether others are members, too */
};
struct segment_test {
	enum segment_test_kind kind;
	enum survey_direction way;
	size_t suspect, joining; /* their numbers */
	size_t segment;		 /* segment of the model that others may join */
	size_t tail;		 /* flows of candidate members, the last ones */
	unsigned short_count, fine_count;
	bool evident;	/* the last shortfall was too large to need a slow repetition */
	double sums[8]; /* sums of the trials that fell short */
};

struct nic_test {
	double most;	/* of several concurrent flows; 0: unknown */
	size_t fan;	/* concurrent flows in its next test */
	bool boundless; /* throughput always grew with more flows */
	bool again;	/* its last test is to be confirmed */
	bool queued, done;
};

/* The block of hosts that is tested as a cluster. */
struct blocks {
	size_t size, suspect;
	bool under_test;
};

/* Search for further shared segments, where sums fall short of the model. */
enum search_phase {
	SEARCH_HUNT,	/* measures random sets of flows */
	SEARCH_REDUCE,	/* reduces a set to the smallest one that falls short */
	SEARCH_SIDES,	/* tests whether the sources or the destinations share the segment */
	SEARCH_MEMBERS, /* finds hosts that can replace one of them */
	SEARCH_PROVE,	/* tests whether these fall short with any other ends */
	SEARCH_BESIDE,	/* finds hosts that do not increase their total rate */
	SEARCH_MORE	/* continues with the other direction, and with their neighbours */
};
struct search {
	enum search_phase phase;
	struct survey_flow *flows; /* [count] a set that is short, owned; the first `fixed` are
				    * needed for that */
	size_t earlier;		   /* number of steps before the search */
	size_t count, fixed;
	size_t low, high, tested; /* numbers of them that are too few, enough, under test */
	bool again;		  /* repeats the same set */
	unsigned clean, barren;	  /* hunts without a result, results without a segment */
	unsigned agreed;	  /* trials in favour of a member */
	unsigned slow_pairs;	  /* results that were a single pair, slower than its neighbours */
	enum survey_direction way;
	bool *members;	 /* [hosts] on that side, owned */
	int *candidates; /* [candidate_count] others, owned */
	size_t candidate_count, candidate, batch;
	size_t segments, suspect; /* segments before the proof; number of the suspect under proof */
};

struct survey {
	size_t hosts;
	struct survey_params params;
	char **groups; /* [hosts], entries may be NULL; or NULL */
	struct links links;
	struct links model;   /* assumed: pairs alone, and first of all segments each host's NIC:
			       * 2 * host + way */
	struct flow_net *net; /* flow model; NULL: to be made */
	unsigned version;     /* version of the model's segments */
	double noise;	      /* relative standard deviation of a reading; 0: unknown */
	struct measured *measured; /* [hosts * hosts] */
	int *streams;		   /* [hosts * hosts] see survey_streams */
	int *sites;		   /* [hosts] first host of its site, in a wide-area network */
	double longest_rtt_s;	   /* longest minimum round trip of any pair */
	unsigned *silent;	   /* [hosts] failures since its last success */

	struct survey_trial *trials;
	size_t trial_count, taken, batch; /* batch: start of the last requested steps */
	size_t stage;
	double spent_s, done_s, spent_bytes; /* requested steps, completed ones, requested bytes */
	double guessed_s;		     /* estimated time of completed steps */
	double slower;			     /* actual / estimated time */
	double limit_s, least_s;	     /* time limit, 0: none; minimum of an adaptive limit */
	bool ended, cut_short;		     /* cut_short: a limit ended the search for segments */

	size_t at_once; /* flows */
	double ceiling; /* total bytes per second that the measuring itself can reach */
	uint64_t draws; /* random numbers drawn */
	size_t passes;	/* passes of the stage so far */

	struct ladder ladder;
	struct survey_levels levels;
	struct suspect *suspects;
	size_t suspect_count;
	struct segment_test test;
	struct nic_test *nics; /* [2 * hosts] in the order of their segments */
	struct blocks blocks;
	struct search search;
};

/* survey_trials.c: the queue, and the expected rates of a set of flows. */

/* Queues a step, without flows that are known to fail. Flows are copied. Returns their number; at
 * 0, nothing was queued. */
size_t survey_add(struct survey *survey, enum survey_kind kind, const struct survey_flow *flows,
		  size_t count, const char *why);
double survey_step_cost(const struct survey_step *step, double rtt_s);
double survey_window(double bytes_per_s, double rtt_s);
/* Sum of the successful flows, and the sum that the model expects. */
struct survey_sums {
	double got, expected;
	size_t flows;
};
struct survey_sums survey_sums(struct survey *survey, const struct survey_trial *trial);
/* Returns the rate of each flow according to the model. Caller frees. */
double *survey_expect(struct survey *survey, const struct survey_trial *trial);
uint64_t survey_draw(struct survey *survey, uint64_t bound);
/* Hosts that respond, in random order: hosts[*count], caller frees. */
int *survey_alive_hosts(struct survey *survey, size_t *count);
/* Chooses random flows [hosts + 1] that overfill no known segment. Returns their number. */
size_t survey_random_flows(struct survey *survey, struct survey_flow *flows);
/* Like survey_random_flows, but reuses the earlier step with the largest shortfall, once per step.
 */
size_t survey_short_flows(struct survey *survey, size_t trials, struct survey_flow *flows);
void survey_estimate(struct survey *survey, struct survey_trial *trial); /* sets its cost */
void survey_set_limit(struct survey *survey); /* updates an adaptive time limit */
/* Raises an adaptive limit to a multiple of the time so far, to follow up a finding. */
void survey_extend(struct survey *survey, double factor);
bool survey_time_is_up(const struct survey *survey, double part); /* including queued steps */
/* Like survey_time_is_up, but also marks the search for segments as incomplete. */
bool survey_must_stop(struct survey *survey, double part);
bool survey_is_over(const struct survey *survey); /* including completed steps */

/* survey_sites.c: wide-area networks. */
bool survey_is_far(const struct survey *survey, int from, int to);
bool survey_is_wide(const struct survey *survey); /* has far pairs, and is not large */
/* True if flows[count] may share a suspected uplink or downlink with one of the flows before it. */
bool survey_may_compete(const struct survey *survey, const struct survey_flow *flows, size_t count);
/* Highest reading from the site of one host to the site of the other; NAN: none. */
double survey_site_rate(const struct survey *survey, int from, int to);

/* survey_pairs.c: readings, and the rates of pairs and NICs derived from them. */
/* Returns the flow that leaves `host` for SURVEY_UP, and enters it for SURVEY_DOWN. */
struct survey_flow survey_flow_of(enum survey_direction way, int host, int other);
struct measured *survey_measured(const struct survey *survey, int from, int to);
void survey_note(struct survey *survey, const struct survey_trial *trial,
		 const struct survey_result *results);
bool survey_works(const struct survey *survey, int from, int to);
bool survey_unsettled(const struct survey *survey, int from, int to); /* to be read again */
bool survey_alive(const struct survey *survey, int host);
void survey_model(struct survey *survey);   /* updates the model */
void survey_remodel(struct survey *survey); /* after a change of its segments */
/* Lowest capacity of the segments on its path in the model, which no pair exceeds. */
double survey_room(const struct survey *survey, int from, int to);
/* True if other flows may slow this flow down, ignoring segment `but`. */
#define SURVEY_NONE SIZE_MAX
bool survey_crowded(const struct survey *survey, const struct survey_flow *flows, size_t count,
		    size_t flow, size_t but);

/* Half of the relative 95 % interval of the value of these readings. */
double survey_interval(const struct survey *survey, const double *readings, size_t count,
		       double figure);

/* Median of the values close to the highest; sorts them. NAN if there are none. */
double survey_plateau(double *values, size_t count);

/* survey_segments.c: tests of suspected clusters. */
/* Adds a suspect. Returns false if it is known already, or cannot be a cluster. */
bool survey_suspect(struct survey *survey, const bool *members, enum suspect_kind kind);
/* Schedules a second test of a cluster that is proven in only one direction. False: none is left.
 */
bool survey_suspect_again(struct survey *survey);
void survey_suspect_rest(struct survey *survey, size_t suspect);
void survey_suspect_siblings(struct survey *survey, size_t suspect);
void survey_join(struct survey *survey, size_t segment, enum survey_direction way,
		 const bool *joining);
size_t survey_add_segment(struct survey *survey, const bool *members, enum survey_direction way,
			  double bytes_per_s);
void survey_drop_segment(struct survey *survey, size_t number);

/* survey_capacity.c: capacities of the segments. */
/* Adds segments without tests, for pairs_only: clusters that seem slower to others get an uplink
 * and a downlink with the rate of one flow. */
void survey_assume_segments(struct survey *survey);
void survey_refine(struct survey *survey); /* capacities, from all readings */
/* Adds flows that fill a segment, between hosts that are not busy. Returns their number. */
size_t survey_fill(struct survey *survey, size_t segment, bool *busy, struct survey_flow *flows);

/* Shifts of a round-robin tournament, or, for many parties, of near and some far pairs: [*count],
 * caller frees. */
size_t *survey_shifts(size_t parties, size_t *count);

/* The stages: each queues steps, or returns false when it is complete. */
bool survey_pings(struct survey *survey);
bool survey_climb(struct survey *survey); /* number of concurrent flows */
void survey_climb_again(struct survey *survey);
bool survey_rounds(struct survey *survey);
bool survey_sites(struct survey *survey); /* replaces survey_rounds in a wide-area network */
bool survey_levels(struct survey *survey);
bool survey_segments(struct survey *survey);
bool survey_nics(struct survey *survey);
bool survey_blocks(struct survey *survey);
bool survey_search(struct survey *survey);
bool survey_settle(struct survey *survey);

#endif
