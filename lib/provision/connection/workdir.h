/*
 * The working directory of a run's program on its hosts, CACHE/work/ID, which resumes share. The
 * run directory records where it exists:
 *   work/id         a random token, from which the ID derives; or an adopted "ID INODE"
 *   work/HOST.path  its location on a host; empty if the program left no files there
 */
#ifndef DSTRAIN_LIB_PROVISION_CONNECTION_WORKDIR_H
#define DSTRAIN_LIB_PROVISION_CONNECTION_WORKDIR_H

#include <stdbool.h>
#include <stddef.h>

struct error;

#define WORKDIR_UNATTENDED ".dstrain-unattended" /* marks it until such a run is collected */

enum { WORKDIR_ID = 17 }; /* 16 hex digits and a NUL */

struct workdir_record {
	char *host;
	char *path; /* "": the program left no files */
};

/* Zeroed is valid: nothing is recorded, and the ID is "". */
struct workdir {
	char id[WORKDIR_ID];
	char *records;		       /* RUN/work */
	struct workdir_record *before; /* records from earlier starts */
	size_t count;
	bool has_outputs; /* the recipe names files that are copied between hosts */
};

/* Sets a random ID, for a trial that belongs to no run directory. */
int workdir_temporary(struct workdir *workdir, struct error *err);
/* A copied run directory gets a new ID, as does a new run in a reused directory. */
int workdir_open(struct workdir *out, const char *run_dir, bool resumes, struct error *err);
/* Makes later resumes use the directories with this ID. */
int workdir_adopt(const char *run_dir, const char *id, struct error *err);
/* Returns the location of the directory with this ID in a host's cache. Caller frees. */
char *workdir_path(const char *cache_dir, const char *id);
/* True if an earlier start used this host. */
bool workdir_was_on(const struct workdir *workdir, const char *host);
/* Warns that the working directory does not exist on a host, if an earlier start may have left
 * files that the program expects there. The `first` host, which has rank 0, is assumed to
 * expect the files of any host. */
void workdir_warn_missing(const struct workdir *workdir, const char *host, const char *path,
			  bool first);
/* Records the location on a host; "" if it holds no files of the program. Thread-safe for
 * different hosts. */
void workdir_record(const struct workdir *workdir, const char *host, const char *path);
void workdir_release(struct workdir *workdir);

#endif
