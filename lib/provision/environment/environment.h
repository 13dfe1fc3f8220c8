/* The Python environment of a run's program: resolved on this machine, and built on each host. See
 * dstrain-environment(7). */
#ifndef DSTRAIN_LIB_PROVISION_ENVIRONMENT_ENVIRONMENT_H
#define DSTRAIN_LIB_PROVISION_ENVIRONMENT_ENVIRONMENT_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/protocol/secrecy.h"

struct error;
struct host;
struct json;

/* Zeroed is valid: the run has no environment. */
struct environment {
	char *directory;     /* of the program; NULL: the recipe sets `environment: none` */
	struct json *record; /* see environment/home.py; NULL: there is nothing to install */
	char *state;	     /* RUN/environment; NULL until the record is saved */
	bool dry;	     /* hosts only report what they would install */
};

struct environment_query {
	const char *directory; /* of the program */
	const char *file;      /* absolute path of the requirements; NULL: search the directory */
	const char *run_dir;   /* reuse the record of this run; may be NULL */
	bool local, remote;    /* the hosts that are known to need the environment */
	bool may_grow;	       /* other hosts may join later */
};

/* True unless the host has its own interpreter. */
bool environment_applies(const struct host *host);
/* Locks the requirements, unless only this machine needs them and it already satisfies them. */
int environment_resolve(struct environment *out, const struct environment_query *query,
			struct error *err);
/* Stores the record in a run directory. Idempotent. */
int environment_save(struct environment *environment, const char *run_dir, struct error *err);
void environment_release(struct environment *environment);

/* Like secrecy_credentials, but knows the files that the requirements include. */
enum credentials environment_credentials(const struct environment *environment, const char *name);

#endif
