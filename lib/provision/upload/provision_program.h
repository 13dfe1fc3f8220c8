/* The dstrain binaries that can be uploaded to hosts: the running binary, and static builds of the
 * same sources, which need no C library. */
#ifndef DSTRAIN_LIB_PROVISION_UPLOAD_PROVISION_PROGRAM_H
#define DSTRAIN_LIB_PROVISION_UPLOAD_PROVISION_PROGRAM_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/system/digest.h"

struct error;
struct host;

struct provision_program {
	char machine[65];	   /* as uname -m prints it */
	char *path;		   /* local path */
	struct buf content;	   /* sent instead of the file; borrowed; may be empty */
	char digest[DIGEST_HEX];   /* name of its directory on hosts */
	char checksum[DIGEST_HEX]; /* see program_checksum; "" until a host has chosen it */
	uint64_t bytes;
	pthread_mutex_t lock;
	struct buf packed; /* under lock: empty until a host needs it, then constant */
};

struct provision_programs {
	struct provision_program *entries; /* [0] is the running binary */
	size_t count;
	unsigned glibc; /* the running binary needs glibc 2.x; 0: it is static */
	char *loader;	/* its dynamic loader; NULL: it is static */
};

/* A host's reply to the script of provision_programs_ask. */
struct provision_reply {
	const char *machine, *glibc; /* "x86_64", "glibc 2.36"; "": another C library */
	const char *digest;	     /* of the chosen program; "": none */
};

/* Finds the static binaries next to the running binary, whose `content` is borrowed. Ignores
 * binaries built from different sources. */
void provision_programs_find(struct provision_programs *out, const char *path,
			     const struct buf *content, const char digest[DIGEST_HEX]);
/* Adds lines of a script that print the machine and the version of glibc, then choose a program:
 * $dstrain_p is its digest, or "", and $dstrain_b its size. */
void provision_programs_ask(const struct provision_programs *programs, struct buf *script);
/* Returns the binary that the host chose, or NULL with the reason in `err`. */
struct provision_program *provision_programs_chosen(const struct provision_programs *programs,
						    const struct host *host,
						    const struct provision_reply *reply,
						    struct error *err);
/* False if `program` is static while the running binary is not, so it cannot load libraries. */
bool provision_program_loads(const struct provision_programs *programs,
			     const struct provision_program *program);
/* Tells why a host gets a static binary, which cannot use its GPUs, and what to do about it. */
void provision_programs_explain_static(const struct provision_programs *programs,
				       const struct host *host, const struct provision_reply *reply,
				       struct error *why);
/* Returns the compressed binary, or NULL if its file cannot be read. Compresses on first use and
 * shares the result between hosts. */
const struct buf *provision_program_packed(struct provision_program *program, struct error *err);
void provision_programs_release(struct provision_programs *programs);

#endif
