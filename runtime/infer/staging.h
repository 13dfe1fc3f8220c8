/* An exported folder is written under a temporary name, and renamed when it is complete. */
#ifndef DSTRAIN_RUNTIME_INFER_STAGING_H
#define DSTRAIN_RUNTIME_INFER_STAGING_H

struct error;

/* Zeroed is valid. */
struct staging {
	char *target;
	char *path;		  /* the temporary folder; NULL: none */
	int fd;			  /* of `path`; holds a lock against a concurrent export */
	const char *const *names; /* borrowed */
};

/*
 * Creates the temporary folder. `names` is the NULL-terminated list of all files that an export can
 * contain. Refuses a `target` that exists, unless it is an empty folder or an earlier export with
 * no changed or added files. Release `staging` even after a failure.
 */
int staging_begin(struct staging *staging, const char *target, const char *const *names,
		  struct error *err);
/* Replaces the target with the temporary folder. */
int staging_commit(struct staging *staging, struct error *err);
/* Removes the temporary folder if it was not committed. */
void staging_release(struct staging *staging);

#endif
