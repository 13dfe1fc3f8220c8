/* Resolves the SSH configuration for the hosts of a file. Runs `ssh -G` in parallel, once for each
 * set of hosts that match the same configuration lines. */
#ifndef DSTRAIN_LIB_HOSTS_SSH_RESOLVER_H
#define DSTRAIN_LIB_HOSTS_SSH_RESOLVER_H

#include <stdbool.h>

#include "lib/base/error.h"
#include "lib/hosts/ssh_lines.h"

struct settings;
struct ssh_lookup;
struct ssh_given;

/* Zeroed is valid. */
struct ssh_resolver {
	char *file; /* of ssh_resolver_open; "": the usual ones */
	struct ssh_lines lines;
	struct error failure; /* error from reading the lines; "": none */
	char *ssh;	      /* path of ssh; NULL: not installed, so the built-in parser is used */
	struct ssh_lookup *entries;
	size_t count;
	char *last_error; /* last error message from ssh */
};

/* Reads the configuration from `file`, or with NULL from the usual files, unless it has read it. */
void ssh_resolver_open(struct ssh_resolver *resolver, const char *file);
/* True if lookups should be batched: call ssh_resolver_add for every host, then ssh_resolver_run.
 */
bool ssh_resolver_batches(const struct ssh_resolver *resolver);
void ssh_resolver_add(struct ssh_resolver *resolver, const struct ssh_given *given);
void ssh_resolver_run(struct ssh_resolver *resolver);
/* Fills `out`, which is empty. An error already reported for another host is not repeated. */
int ssh_resolver_find(struct ssh_resolver *resolver, const struct ssh_given *given,
		      struct settings *out, struct error *err);
void ssh_resolver_release(struct ssh_resolver *resolver);

#endif
