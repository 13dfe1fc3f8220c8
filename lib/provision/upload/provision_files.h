/* Collects the files that a run needs on its hosts. */
#ifndef DSTRAIN_LIB_PROVISION_UPLOAD_PROVISION_FILES_H
#define DSTRAIN_LIB_PROVISION_UPLOAD_PROVISION_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/config/opt.h"
#include "lib/protocol/secrecy.h"
#include "lib/provision/connection/workdir.h"
#include "lib/provision/environment/environment.h"
#include "lib/provision/upload/pack.h"

struct cache_file;
struct error;
struct host_session;
struct host_sessions;
struct input_file;
struct links;
struct program_inputs;
struct routes;
struct upload_sources;

/* A file that workers need. */
struct provision_file {
	char *path;	 /* local path */
	char digest[65]; /* SHA-256, hex; "" if it is neither sent nor a recorded input */
	uint64_t bytes;
	/* If not empty, sent instead of the file: a directory part (snapshot.h) or the binary. */
	struct buf content;
	/* If not NULL, sent instead of the file; `digest` and `bytes` then describe it. Owned. */
	struct cache_file *prepared;
	char local_digest[65]; /* of the file at `path`, if it is a recorded input */
	struct pack pack;      /* if not empty, sent instead of the file */
	char *input; /* the path in workers' plans (SNAPSHOT_INPUT), if it is a program's input */
};

/* Returns the path from which the bytes for the hosts are read. */
const char *provision_file_source(const struct provision_file *file);

/* A file in the program's directory, or an input that may be secret. It is sent unless
 * secrecy_withholds it. */
struct listed_file {
	char *name; /* relative to the directory; absolute for an input outside it */
	enum secrecy secrecy;
};

struct provision_programs;

struct provision_files {
	struct provision_file *entries; /* [0] is the dstrain binary */
	size_t count;
	struct provision_programs *programs; /* binaries for remote hosts; may be NULL */
	bool uses_gpus, needs_gpus;	     /* workers use GPUs if present, or require them */
	const struct links *links;	     /* known links between hosts; borrowed, may be NULL */
	const char *ports;		     /* transport.port; borrowed, may be NULL */
	char *schema;			     /* control_plan.schema, or a census; may be NULL */
	const char *snapshot; /* code_snapshot.path, for local workers; borrowed, may be NULL */
	char *store;	      /* control_plan.store, for local workers; may be NULL */
	struct opt_texts variables; /* of the run, as "NAME=value"; may be secret; borrowed */
	char directory_digest[65];  /* of the program's files; their archive differs every time */
	struct workdir workdir;
	struct environment environment;
	struct secret_files secrets;
	const struct program_inputs *inputs; /* borrowed, may be NULL */
	struct buf *order; /* see listing_order.h; filled if empty; borrowed, may be NULL */
	struct listed_file *listed;
	size_t listed_count;
	struct upload_sources *sources;
	struct routes *routes; /* owned; provision_hosts finds them, unless this is NULL */
	int pins; /* descriptor that holds the locks of provision_is_pinned, if positive */
	/* Optional. Called with the queried hosts of a launch, before anything is uploaded. Fails
	 * if they cannot run the job. */
	int (*admit)(void *arg, const struct host_sessions *sessions, struct error *err);
	void *admit_arg;
	/* Optional. Replaces SSH and uploads, for hosts that another machine has provisioned. */
	int (*open)(void *arg, struct host_session *session, struct error *err);
	void *open_arg;
};

/* Collects the dstrain binary (/proc/self/exe). Computes digests only if `travel` is set, that is,
 * if some host is remote. */
int provision_collect(struct provision_files *out, bool travel, struct error *err);
/* Adds one more file, unless it is already listed. */
int provision_add_file(struct provision_files *files, const char *path, bool travel,
		       struct error *err);
/* Adds a recorded input, whose digest local workers check, too. Remote hosts receive `prepared`
 * instead, unless it is NULL. Takes ownership of it. */
int provision_add_input(struct provision_files *files, const struct input_file *input,
			struct cache_file *prepared, struct error *err);
/* Adds a part of the directory `path`; takes ownership of its bytes. */
void provision_add_part(struct provision_files *files, const char *path, struct buf *part);
/* Add a program's inputs: a large file under a name, or small files that `path` selects. Takes
 * ownership of the pack. */
int provision_add_large(struct provision_files *files, const char *path, const char *name,
			struct error *err);
int provision_add_pack(struct provision_files *files, const char *path, struct pack *pack,
		       struct error *err);
void provision_list(struct provision_files *files, const char *name, enum secrecy secrecy);

/* True if a process on this machine has collected a file with this digest, or if that cannot be
 * determined. */
bool provision_is_pinned(const char *digest);
void provision_files_release(struct provision_files *files);

#endif
