/* Selects the links from which a job is planned, and maps its ranks to their hosts. The links come
 * from a file, an emulated network, a probe or the cache. */
#ifndef DSTRAIN_CMD_PLANNING_NETWORK_H
#define DSTRAIN_CMD_PLANNING_NETWORK_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/opt.h"

struct error;
struct hosts;
struct job;
struct job_flags;
struct links;
struct rank_plan;
struct routes;

/* The hosts of a run. All ranks of an emulated network are slots of this machine, and have the
 * emulated hosts instead. All pointers are borrowed. */
struct network_env {
	const struct job *job;
	const struct hosts *hosts;
	const struct opt_texts *only; /* as for emulator_network */
	const struct routes *routes;  /* cached links must match them; may be NULL */
};

enum network_source { NETWORK_NONE, NETWORK_FILE, NETWORK_PROBE };

/* The measurement that a user of cached links needs. A probe has also found the shared links. */
enum network_need {
	NETWORK_FRESH_PROBE, /* for a plan that would otherwise get a new probe */
	NETWORK_FRESH_RATES, /* for --auto and the diagram */
	NETWORK_LAST_PROBE,  /* for `dstrain plan`, which cannot measure */
	NETWORK_LAST_RATES   /* for choices that depend on the wiring, which rarely changes */
};

/* Loads the links of `hosts` from a fresh probe, or else from the latest measurement that meets the
 * need. Returns its age in seconds, or -1 if there is none. */
double network_cached(struct links *out, const struct hosts *hosts, const struct routes *routes,
		      enum network_need need);
/* Caches links that were just measured on a real network. */
void network_remember(const struct links *links, const struct hosts *hosts,
		      const struct routes *routes, bool is_brief);

bool network_is_file(const char *links); /* given the value of plan.links */
/* `wanted`: the job has a use for links that the user has not named. */
enum network_source network_source(const struct network_env *env, bool wanted);

/* Returns the name of each rank's host. The caller releases the list. */
struct opt_texts network_rank_hosts(const struct network_env *env);
/* Lists each host of these ranks once in *hosts, which the caller releases. Returns the index of
 * each rank's host; caller frees. */
int *network_group(struct opt_texts *hosts, const struct opt_texts *ranks);
/* Like emulator_network, for the job's emulated network and ranks. */
int network_emulated(struct links *links, int **host_of, const struct network_env *env,
		     struct error *err);
/* Reads all links of the plan.links file or, with `auto`, of the emulated network. Leaves `out`
 * unchanged if there is neither. */
int network_given(struct links *out, const struct network_env *env, struct error *err);

/* These set out->links, in the order of the hosts, and out->host_of. */

/* Takes the links from `known`, which must have all hosts. */
int network_select(struct rank_plan *out, const struct network_env *env, const struct links *known,
		   struct error *err);
/* Reads the links of NETWORK_FILE. Any error is a usage error. */
int network_read(struct rank_plan *out, const struct network_env *env, struct error *err);
/* Takes the links from a probe with one rank per host (all ranks on an emulated network).
 * `measured` is NULL if nothing was measured. */
int network_measured(struct rank_plan *out, const struct network_env *env,
		     const struct links *measured, struct error *err);
/* Leaves the rates unknown, and also sets out->world. With one host, sets only out->host_of. */
void network_outline(struct rank_plan *out, const struct network_env *env);
/* Reads --links, or else the latest probe, for the hosts of --hosts. Also sets out->world and the
 * ranks of each host. `rtt` may be NULL. The caller releases both outputs, also after an error. */
int network_from_flags(struct rank_plan *out, size_t **slots, const struct job_flags *flags,
		       const char *rtt, struct error *err);

/* Replaces the rates between the hosts of `links` by those of `from`, which must have them all. */
int network_take_rates(struct links *links, const struct links *from, struct error *err);
/* Likewise from network_given, or from cached links that meet the need, whose age goes to
 * *age_s. Leaves the rates unknown if neither has them. */
int network_find_rates(struct links *links, const struct network_env *env, enum network_need need,
		       double *age_s, struct error *err);
/* Logs that the links come from the cache. */
void network_log_reuse(double age_s);
/* Warns once if the links come from an unfinished probe. */
void network_warn_incomplete(const struct links *links);
/* Drops compute times that may be those of another model, because the job's is not known yet. */
void network_drop_times(struct links *links, const struct job *job);

#endif
