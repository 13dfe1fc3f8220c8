/*
 * One pass over all hosts, which either collects their output files in the run directory or
 * restores them from there. Only files that changed on a host since the program started count, and
 * the first host that changed a file wins.
 */
#ifndef DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_ROUND_H
#define DSTRAIN_LIB_PROVISION_OUTPUTS_OUTPUT_ROUND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct opt_texts;
struct output_host;

/* The state of the program during a collection. */
enum output_moment {
	OUTPUT_RUNNING,	    /* it may be writing */
	OUTPUT_INTERRUPTED, /* it may have been killed while writing */
	OUTPUT_ABANDONED,   /* likewise, and others may have written on this machine since */
	OUTPUT_FINISHED	    /* it has exited with status 0 on all ranks */
};

/* Without patterns, tells the program's files on this machine from the user's. */
struct output_local {
	uint64_t since_ns, until_ns; /* when the program ran here, by the file system's clock */
	bool (*is_users)(const void *arg, const char *name); /* whatever its time */
	const void *arg;
};

struct output_round {
	const char *run_dir;
	const struct opt_texts *patterns;
	uint64_t limit; /* bytes; nonzero if and only if there are no patterns */
	struct output_local local;
	size_t width;		   /* hosts served in parallel */
	struct output_host *hosts; /* [count], in rank order; those without a session are skipped */
	size_t count;
	bool complete; /* the program has ended, and all its files have been collected */
};

/* Both update what is `known` of the hosts, and set `failed` for each. */
void output_round_collect(const struct output_round *round, enum output_moment moment);
/* `before` has the hosts of the previous start. */
void output_round_restore(const struct output_round *round, const struct output_round *before);

#endif
