/* The files that a run needs on its hosts, and the query for those that a host has already. */
#ifndef DSTRAIN_LIB_PROVISION_PROVISION_H
#define DSTRAIN_LIB_PROVISION_PROVISION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/provision/workdir.h"

struct code_snapshot;
struct error;
struct host_session;
struct input_file;
struct links;
struct upload_sources;

/* A file that workers need. */
struct provision_file {
	char *path;	 /* here */
	char digest[65]; /* SHA-256, hex; "" if it is neither sent nor a recorded input */
	uint64_t bytes;
	/* Bytes in place of the file: a part of a directory (snapshot.h), this program; or empty */
	struct buf content;
};

struct provision_programs;

struct provision_files {
	struct provision_file *entries; /* [0] is this program */
	size_t count;
	struct provision_programs *programs; /* for hosts; NULL if none is sent */
	bool uses_gpus, needs_gpus;	     /* the workers do, where there are any */
	const struct links *links; /* between hosts, as far as known; borrowed, may be NULL */
	const char *ports;	   /* transport.port; borrowed, may be NULL */
	char *schema;		   /* as in struct control_plan; may be NULL */
	const char *snapshot; /* code_snapshot.path, for local workers; borrowed, may be NULL */
	struct workdir workdir;
	struct upload_sources *sources;
	int pins; /* descriptor of upload_versions_pin, if positive */
};

/* This program (/proc/self/exe) and the given files; a missing one is an error. Digests are
 * computed if the files `travel`, and are "" if all hosts are local. */
int provision_collect(struct provision_files *out, char *const *paths, size_t count, bool travel,
		      struct error *err);
/* The same for one more file, unless it is there already. */
int provision_add_file(struct provision_files *files, const char *path, bool travel,
		       struct error *err);
/* Adds a recorded input, whose digest local workers check, too. */
void provision_add_input(struct provision_files *files, const struct input_file *input);
/* Adds a part of the directory `path`; takes its bytes. */
void provision_add_part(struct provision_files *files, const char *path, struct buf *part);

/*
 * Adds a directory that a program needs, for work_copy_update on the hosts: the files that
 * directory_list gives, and links to directories. Other symbolic links are followed. Large files
 * travel by themselves, the others together, so that a change sends little again. Refuses what is
 * no program's but a data set or an environment. `needed` as for directory_list. Files of `code`
 * are sent as they are in that snapshot.
 */
int provision_add_directory(struct provision_files *files, const char *path, const char *needed,
			    const struct code_snapshot *code, struct error *err);

bool provision_has_directory(const struct provision_files *files);

/*
 * Asks a connected host for its cache directory (${XDG_CACHE_HOME:-~/.cache}/dstrain there), the
 * program that runs there, and whether it has bin/DIGEST/dstrain and every data/DIGEST. Fills in
 * the session. A host for which there is no program is left unchanged.
 */
int provision_query(struct host_session *session, const struct provision_files *files,
		    struct error *err);
void provision_files_release(struct provision_files *files);

#endif
