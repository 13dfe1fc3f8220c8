/* A measurement step of a survey, on all ranks: rank 0 controls it and gathers the results. */
#ifndef DSTRAIN_RUNTIME_PROBE_PROBE_STEP_H
#define DSTRAIN_RUNTIME_PROBE_PROBE_STEP_H

#include <stdint.h>

#include "lib/survey/survey.h"

struct error;
struct net;
struct probe_path;

/* Set `net` and zero the rest before probe_team_begin. */
struct probe_team {
	struct net *net;
	void *noise;
	struct probe_path *paths;
	uint32_t steps; /* number of steps so far */
	double bytes;	/* received by all flows, as known to rank 0 */
};

void probe_team_begin(struct probe_team *team);
void probe_team_release(struct probe_team *team);

/* On rank 0: runs the step and sets results[step->count]. Blocks. A failure aborts the net. */
int probe_team_lead(struct probe_team *team, const struct survey_step *step,
		    struct survey_result *results, struct error *err);
int probe_team_dismiss(struct probe_team *team,
		       struct error *err); /* ends probe_team_follow on the others */
/* On all other ranks: follows rank 0's commands until it dismisses them. */
int probe_team_follow(struct probe_team *team, struct error *err);

#endif
