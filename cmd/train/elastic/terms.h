/* The options of an elastic run, recorded in its directory for `resume` and `attach`. */
#ifndef DSTRAIN_CMD_TRAIN_ELASTIC_TERMS_H
#define DSTRAIN_CMD_TRAIN_ELASTIC_TERMS_H

#include <stdbool.h>

struct train_flags;
struct rundir;

struct terms {
	char *ranks, *notify, *alert; /* owned; the commands may be NULL */
	double patience_s, orphans_s, alert_s;
};

/* `ranks` is the current range, which a resize may have changed. Logs failures. */
void terms_record(const struct rundir *rundir, const struct train_flags *flags, const char *ranks);
/* Removes all records of elastic training when a run becomes fixed. */
void terms_remove(const struct rundir *rundir);
/* Returns false if the run was not elastic when it last trained, or has no record. */
bool terms_read(struct terms *out, const char *run_dir);
void terms_release(struct terms *terms);

#endif
