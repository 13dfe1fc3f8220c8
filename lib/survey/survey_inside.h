/* Internal to the survey_*.c files. */
#ifndef DSTRAIN_LIB_SURVEY_SURVEY_INSIDE_H
#define DSTRAIN_LIB_SURVEY_SURVEY_INSIDE_H

#include "lib/base/draw.h"
#include "lib/links/links.h"
#include "lib/survey/survey_step.h"

#define SURVEY_FULL  0.85 /* fraction of a capacity that counts as full, given noise */
#define SURVEY_ALIKE 0.1  /* relative difference between readings of the same rate */

enum { SURVEY_PATH = 32 }; /* maximum channels of a path */

/* The rate of one flow in one trial. */
struct survey_reading {
	struct survey_flow flow;
	size_t trial;
	double rate, spread;
	double usage[2]; /* load / capacity of the fullest channel of its path, and of the next */
	size_t fullest;	 /* link of the former; SIZE_MAX: the pair's own limit */
};

/* Measurements of an ordered pair. */
struct survey_pair {
	double best, second; /* highest readings; 0: none */
	unsigned tries;	     /* steps that were chosen to measure it */
	bool tested;	     /* was read without competition, so it may have a limit of its own */
	bool failed, relayed;
};

/* One direction of a link. Its number is 2 * link + direction. */
enum survey_direction { SURVEY_UP, SURVEY_DOWN, SURVEY_NEITHER };
struct survey_channel {
	double capacity; /* highest load so far, and thus a lower bound; 0: unused */
	double spread;
	double evidence;      /* about the number of trials that only this channel explains */
	double offered;	      /* rate for which the other channels had room in its last overload */
	bool under_test;      /* the current trial overloads it */
	unsigned tries, held; /* overloads, and those that confirmed the capacity */
};

enum survey_link_kind {
	SURVEY_NIC,
	SURVEY_MACHINE, /* limits all flows together, as if the hosts shared their CPUs */
	SURVEY_RELAY,
	SURVEY_CUT,	/* divides the hosts, like a rack's uplink */
	SURVEY_SUPPOSED /* a cut that exists only while a check is chosen */
};
struct survey_link {
	enum survey_link_kind kind;
	bool *inside;  /* [hosts] senders of SURVEY_UP; owned */
	size_t parent; /* smallest cut around it; SIZE_MAX: none; itself: not in the tree */
	struct survey_channel ways[2];
};

enum survey_purpose {
	SURVEY_TRIPS,
	SURVEY_OPENING,
	SURVEY_OVERLOAD,
	SURVEY_PAIRS,
	SURVEY_CHECK,
	SURVEY_REPEAT,
	SURVEY_ALONE
};

struct survey {
	size_t hosts;
	struct survey_params params;
	char **groups; /* [hosts], entries may be NULL */
	int *order;    /* [hosts] as listed, but group by group */
	struct draw draw;

	struct survey_reading *readings; /* in the order of their trials */
	size_t reading_count, trials;	 /* a trial is a step with flows */
	struct survey_pair *pairs;	 /* [hosts * hosts] */
	int *streams;			 /* [hosts * hosts] see survey_streams */
	double fastest, longest_rtt_s;
	double top_rate; /* mean of the fastest readings; one flow may be unable to fill a link */
	double noise;	 /* mean spread of the readings, weighted by rate */
	double ceiling;	 /* rate above which busy hosts hide all differences; INFINITY: none */

	struct survey_link *model; /* each host's NIC, the machine, the relay, then the cuts */
	size_t link_count;
	bool machine_limits;
	bool irregular; /* several pairs have limits of their own, so none can be inferred */

	struct survey_step step; /* the current one; owns its flows */
	enum survey_purpose purpose;
	size_t pinged, openings;
	bool *suspects;	  /* [hosts * hosts] unexplained flows of the step that is repeated */
	unsigned repeats; /* consecutive trials in which they were too slow */
	struct survey_flow worst;
	size_t checks;	 /* passed */
	size_t setbacks; /* changes of the cuts, and repeatable trials without an explanation */
	double done_s, bytes;
	bool ended;

	struct links links; /* the result */
};

static inline struct survey_pair *survey_pair(const struct survey *survey, struct survey_flow flow)
{
	return &survey->pairs[(size_t)flow.from * survey->hosts + (size_t)flow.to];
}

static inline bool survey_pair_agrees(const struct survey_pair *pair)
{
	return pair->second > (1 - SURVEY_ALIKE) * pair->best;
}

static inline struct survey_channel *survey_channel(const struct survey *survey, size_t number)
{
	return &survey->model[number / 2].ways[number % 2];
}

static inline size_t survey_first_cut(const struct survey *survey)
{
	return survey->hosts + 2;
}

/* survey_model.c */

/* The traffic of a channel in one trial. */
struct survey_load {
	double rate;
	double slack; /* each flow's rate times the unused part of its fullest other channel */
};

/* Appends a link without hosts inside; valid until the next one is added. */
struct survey_link *survey_add_link(struct survey *survey, enum survey_link_kind kind);
size_t survey_count_inside(const struct survey *survey, const bool *inside);
enum survey_direction survey_crossing(const struct survey *survey, const struct survey_link *link,
				      struct survey_flow flow);
/* Sets the channels that a flow crosses, and returns their number. */
size_t survey_path(const struct survey *survey, struct survey_flow flow, size_t path[SURVEY_PATH]);
/* The used channel of a path that has the lowest capacity; NULL: none. */
const struct survey_channel *survey_narrowest(const struct survey *survey, struct survey_flow flow);
double survey_own_limit(const struct survey_pair *pair); /* INFINITY: none is known */
/* True if no reading of the pair has come close to the capacity of its path. */
bool survey_is_slow(const struct survey *survey, struct survey_flow flow);
/* Adds a reading to a load of link `link`, or subtracts it if `sign` is -1. */
void survey_add_load(struct survey_load *load, const struct survey_reading *reading, size_t link,
		     double sign);
double survey_evidence(const struct survey *survey, const struct survey_load *loads);
/* Derives all capacities, usages and evidence from the readings. */
void survey_update(struct survey *survey);
int *survey_shuffled(struct survey *survey, size_t count); /* 0 to count - 1; caller frees */

/* survey_cuts.c */

/* Adds, corrects and drops cuts to explain the readings. Returns true if one was added or moved. */
bool survey_fit(struct survey *survey);
bool survey_is_tree(const struct survey *survey);

/* survey_flows.c: each function adds flows to the empty current step, if any are needed. */

/* Pairs the hosts whose places in `order` differ in one bit. */
void survey_choose_opening(struct survey *survey, size_t bit, enum survey_direction way);
/* Offers unconfirmed channels more than their capacity. */
void survey_choose_overload(struct survey *survey);
/* Chooses flows that do not compete, to measure every channel or, with `all`, every pair. */
void survey_choose_pairs(struct survey *survey, bool all);
/* Chooses flows that a missing link would slow down. With `always`, adds random ones. */
void survey_choose_check(struct survey *survey, bool always);
bool survey_is_unconfirmed(const struct survey *survey, size_t channel);

/* survey_result.c */

void survey_write_result(struct survey *survey);

#endif
