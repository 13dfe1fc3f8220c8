/* The communication plan, link measurements and rank placement, sent to workers as JSON in struct
 * control_plan. */
#ifndef DSTRAIN_LIB_PROTOCOL_RANK_PLAN_H
#define DSTRAIN_LIB_PROTOCOL_RANK_PLAN_H

#include "lib/links/links.h"
#include "lib/plan/choice.h"
#include "lib/plan/plan.h"

struct buf;
struct error;
struct hosts;

/* All fields are owned. Zeroed is valid and means no plan. */
struct rank_plan {
	struct plan plan; /* its schedule has no phases under `--auto` */
	struct links links;
	int *host_of; /* [world] */
	int world;    /* 0: there is no plan */

	/*
	 * For `--auto`. The ranks measure the links unless their rates are known. They start with
	 * the last decision up to their first step if it is for this world and keeps all ranks, and
	 * otherwise make a new one, within the max_level of that decision. To make them
	 * decide again, the orchestrator appends a decision for one rank.
	 */
	struct choices choices;
	bool replays;	  /* follow `choices` instead of making new ones */
	double trained_s; /* time of the earlier attempts; an emulated network continues from it */
	int fewest;	  /* see struct choice_env */
};

/* Host of each rank: ranks are numbered host by host, slot by slot. Caller frees. */
int *rank_plan_spread(const size_t *slots, size_t hosts, int *world);
int *rank_plan_host_of(const struct hosts *hosts);
void rank_plan_print(const struct rank_plan *rank_plan, struct buf *out);
/* `out` is zeroed after a failure. */
int rank_plan_parse(struct rank_plan *out, const char *text, int world, struct error *err);
void rank_plan_release(struct rank_plan *rank_plan);

#endif
