/* Files that the orchestrator has sent to this host's cache directory. Once the small inputs in
 * a part, data/DIGEST, are unpacked as inputs/DIGEST/NUMBER, an index replaces the part. */
#ifndef DSTRAIN_RUNTIME_AGENT_CACHE_H
#define DSTRAIN_RUNTIME_AGENT_CACHE_H

#include "lib/protocol/snapshot.h"
#include "lib/system/digest.h"

struct control_plan;
struct job;
struct stat;

/* An index starts with this line. It has the heads of the part's entries. */
#define CACHE_INDEX "dstrain index 1\n"
/* In the mode of data/DIGEST: a program has written to this input, so keep a separate copy. */
#define CACHE_WRITTEN S_ISVTX

struct sent_file {
	struct snapshot_entry entry; /* its bytes are NULL if only `cached` has them */
	char digest[DIGEST_HEX];
	const char *cached; /* NULL unless it is an input */
	bool is_large;	    /* it has arrived by itself, not in a part */
};

typedef int sent_file_visit(void *arg, const struct sent_file *file, struct error *err);

/* Points the job's files at their cached copies, which are named by digest. */
int cache_map_files(const struct control_plan *plan, struct job *job, struct error *err);
/* Returns a message with the user's paths in place of the cached files. Caller frees. */
char *cache_name_sources(const struct control_plan *plan, const char *text);

/* Verifies a cached file against its digest, and locks it against removal. */
int cache_check(const char *path, const char *digest, struct error *err);
/* True if a file has the snapshot_time of this digest, which any write changes. */
bool cache_is_dated(const struct stat *about, const char *digest);
/* True if the cached file has its size and that time. */
bool cache_has_input(const struct sent_file *file, struct stat *about);
char *cache_folder_of(const char *path); /* inputs/DIGEST; caller frees */
/* Visits the files of a part or an index. Each digest stands for the part and the file's name. */
int cache_visit(const char *path, sent_file_visit *visit, void *arg, struct error *err);
/* True if the unpacked files still amount to the part, which is written to `fd` unless it is -1. */
bool cache_repack(const char *path, size_t bytes, int fd);

#endif
