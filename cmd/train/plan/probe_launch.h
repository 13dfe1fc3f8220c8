/* Measures the links between hosts: starts a worker on each, and shows the progress. */
#ifndef DSTRAIN_CMD_TRAIN_PLAN_PROBE_LAUNCH_H
#define DSTRAIN_CMD_TRAIN_PLAN_PROBE_LAUNCH_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/orchestrator/supervise.h"
#include "lib/survey/survey_text.h"

struct error;
struct host_sessions;
struct hosts;
struct control_server;
struct provision_files;

/* For a probe without a job that synchronises. Keys of `transport` may be appended. */
extern const char probe_recipe[];

/* All borrowed; zeroed except for the fields marked `in`. */
struct probe_launch {
	const struct hosts *hosts;	     /* in: one rank per slot */
	const struct provision_files *files; /* in */
	struct host_sessions *sessions;	     /* in: this and the next as in struct launch */
	bool binary_only;
	const char *recipe; /* in: resolved; for its transport */
	bool threads;	    /* in: `threads` and `fanout` as in struct launch */
	size_t fanout;
	struct survey_params params; /* in: except groups, which come from the hosts */
	const size_t *slots;	     /* in: training ranks per host, for trial steps; NULL: none */
	struct control_server *server;		 /* in: as in struct launch; NULL: none */
	const struct supervise_elastic *elastic; /* in: as in struct supervise */
	bool is_brief;	  /* in: the time limit may be too short for a plan */
	bool live, quiet; /* in: rewrite one line; print nothing */

	struct survey_report report; /* out: the latest, complete or not */
	struct buf failures;	     /* out: as supervise.report */
	double shown;		     /* time of the last progress report */
};

/* Blocks until the probe ends. Unless it returns DONE, `err` has the reason and the report has
 * partial results. Complete results also go to the cache of links. */
enum supervise_end probe_launch(struct probe_launch *probe, struct error *err);
void probe_launch_release(struct probe_launch *probe);

#endif
