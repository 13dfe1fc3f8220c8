/* The options of an elastic run, recorded in its directory for `resume` and `attach`. */
#ifndef DSTRAIN_CMD_TRAIN_TERMS_H
#define DSTRAIN_CMD_TRAIN_TERMS_H

#include <stdbool.h>

#define TERMS_FILE "elastic.json"

struct flags;
struct rundir;

struct terms {
	char *ranks, *notify; /* owned; notify may be NULL */
	double patience_s, orphans_s;
};

/* `ranks`: the present range, which a resize may have changed. Failures are logged. */
void terms_record(const struct rundir *rundir, const struct flags *flags, const char *ranks);
/* Removes all records of elastic training, for a run that is fixed from now on. */
void terms_remove(const struct rundir *rundir);
/* False: the run was not elastic when it last trained, or has no record. */
bool terms_read(struct terms *out, const char *run_dir);
void terms_release(struct terms *terms);

#endif
