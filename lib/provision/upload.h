/* Brings the program and the data files to the hosts that lack them, across this machine's uplink
 * once. A host that cannot get them from another host gets them from this machine. */
#ifndef DSTRAIN_LIB_PROVISION_UPLOAD_H
#define DSTRAIN_LIB_PROVISION_UPLOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/error.h"

struct host_session;
struct provision_files;

struct upload {
	struct host_session *sessions; /* [count]; those without SSH take no part */
	size_t count;
	const struct provision_files *files;
	size_t width; /* hosts that are set up at once */
	const volatile int *stop;
	int *status;	      /* [count]: hosts with -1 take no part; set to -1 if one fails */
	struct error *errors; /* [count] */
	bool joins;	      /* the first host joins a run that the others work for */
	_Atomic double shown; /* time of the last line of progress */
};

/* Both work on the sessions that lack something, and use the others as sources. */
void upload_program(struct upload *upload);
void upload_data(struct upload *upload);

/* The ports on which a host's agent may listen: "0" for any, a range, or "" for none. */
const char *upload_ports(const struct upload *upload, size_t host);
/* Logs progress, once a second and at the end. `from` is a host, or NULL for this machine. */
void upload_show(struct upload *upload, size_t host, const char *from, uint64_t done,
		 uint64_t bytes);

#endif
