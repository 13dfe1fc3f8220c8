/* The last safe copy of a run's work: the JSON key `backup` of dstrain-control(1). */
#ifndef DSTRAIN_LIB_RUNDIR_SAFE_COPY_H
#define DSTRAIN_LIB_RUNDIR_SAFE_COPY_H

struct json;

#define SAFE_COPY_HERE "this machine"
/* Keys in the status of an unattended run, which safe_copy_add replaces. */
#define SAFE_COPY_SECOND  "second_copy" /* as in STORE_SECOND */
#define SAFE_COPY_WARNING "copy_warning"

/* Adds the key to a run's status or result, unless the run has saved nothing. */
void safe_copy_add(struct json *facts, const char *run_dir);
/* Describes it in one line; NULL without the key. Caller frees. */
char *safe_copy_show(const struct json *facts);

#endif
