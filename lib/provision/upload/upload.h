/* Distributes the binary and the data files to the hosts that lack them, crossing this machine's
 * uplink only once. A host that cannot fetch them from another host receives them directly. */
#ifndef DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_H
#define DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/error.h"

struct host_session;
struct json;
struct links;
struct provision_files;

struct upload {
	struct host_session *sessions; /* [count]; local sessions are skipped */
	size_t count;
	const struct provision_files *files;
	size_t width; /* hosts to set up in parallel */
	const volatile int *stop;
	int *status;	      /* [count]: hosts with -1 are skipped; set to -1 on failure */
	struct error *errors; /* [count] */
	bool joins;	      /* the first host is joining a run in progress on the others */
	/* For the stores of a backup: [count] objects whose keys are the digests that each host
	 * needs. A file whose path is "" is not on this machine. NULL: all hosts need all files. */
	struct json *const *wanted;
	bool is_direct;	      /* hosts do not forward files */
	_Atomic double shown; /* time of the last progress message */
};

/* Both upload to the hosts that lack files, and use the other hosts as sources. */
void upload_program(struct upload *upload);
void upload_data(struct upload *upload);

/* The measured links between the hosts, or NULL. */
const struct links *upload_links(const struct upload *upload);
/* The ports on which a host's agent may listen: a list for sock_ports, or "" for none. */
const char *upload_ports(const struct upload *upload, size_t host);
/* Shows progress with log_status, and logs the end. `from` is a host, or NULL for this machine. */
void upload_show(struct upload *upload, size_t host, const char *from, uint64_t done,
		 uint64_t bytes);

#endif
