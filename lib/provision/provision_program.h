/* The builds of this release that hosts may get: this program itself, and static ones, which need
 * no C library there. */
#ifndef DSTRAIN_LIB_PROVISION_PROVISION_PROGRAM_H
#define DSTRAIN_LIB_PROVISION_PROVISION_PROGRAM_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/system/digest.h"

struct error;
struct host;
struct provision_file;

struct provision_program {
	char machine[65];	   /* as uname -m prints it */
	char *path;		   /* here */
	struct buf content;	   /* sent in place of the file; borrowed; may be empty */
	char digest[DIGEST_HEX];   /* names its folder on hosts */
	char checksum[DIGEST_HEX]; /* see program_checksum; "" until a host has chosen it */
	uint64_t bytes;
	pthread_mutex_t lock;
	struct buf packed; /* lock: empty until a host needs it; constant afterwards */
};

struct provision_programs {
	struct provision_program *entries; /* [0] is this program */
	size_t count;
	unsigned glibc; /* this program needs glibc 2.x; 0: it is static */
	char *loader;	/* the file that loads it; NULL: it is static */
};

/* Lines of a host's answer. */
struct provision_answer {
	const char *machine, *glibc; /* "x86_64", "glibc 2.36"; "": another C library */
	const char *digest;	     /* of the chosen program; "": none */
};

/* Finds the static programs beside this one, whose file is `own`: its content is borrowed. Ignores
 * those from other sources. */
void provision_programs_find(struct provision_programs *out, const struct provision_file *own);
/* Adds lines of a script that print the machine and the version of glibc, then choose a program:
 * $dstrain_p is its digest, or "", and $dstrain_b its size. */
void provision_programs_ask(const struct provision_programs *programs, struct buf *script);
/* The chosen program; NULL: none, and `err` says what is missing. */
struct provision_program *provision_programs_chosen(const struct provision_programs *programs,
						    const struct host *host,
						    const struct provision_answer *answer,
						    struct error *err);
/* False: it is static, unlike this program, and so cannot open libraries. */
bool provision_program_loads(const struct provision_programs *programs,
			     const struct provision_program *program);
/* The compressed program; NULL: its file cannot be read. The first host that lacks it has it
 * compressed, for all. */
const struct buf *provision_program_packed(struct provision_program *program, struct error *err);
void provision_programs_release(struct provision_programs *programs);

#endif
