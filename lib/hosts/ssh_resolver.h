/* Resolves the SSH configuration for the hosts of a file. Runs `ssh -G` in parallel, once for each
 * set of hosts that match the same configuration lines. */
#ifndef DSTRAIN_LIB_HOSTS_SSH_RESOLVER_H
#define DSTRAIN_LIB_HOSTS_SSH_RESOLVER_H

#include <stdbool.h>

#include "lib/base/error.h"
#include "lib/hosts/ssh_lines.h"

struct settings;
struct ssh_answer;
struct ssh_given;

/* Zeroed is valid. */
struct ssh_answers {
	struct ssh_lines lines;
	struct error failure; /* error from reading the lines; "": none */
	char *ssh;	      /* path of ssh; NULL: not installed, so the built-in parser is used */
	struct ssh_answer *entries;
	size_t count;
	char *told; /* last error message from ssh */
};

/* Reads the configuration. */
void ssh_answers_open(struct ssh_answers *answers);
/* True if lookups should be batched: call ssh_answers_note for every host, then ssh_answers_ask. */
bool ssh_answers_wanted(const struct ssh_answers *answers);
void ssh_answers_note(struct ssh_answers *answers, const struct ssh_given *given);
void ssh_answers_ask(struct ssh_answers *answers);
/* Adds a host's settings to `out`. An error already reported for another host is not repeated. */
int ssh_answers_find(struct ssh_answers *answers, const struct ssh_given *given,
		     struct settings *out, struct error *err);
void ssh_answers_release(struct ssh_answers *answers);

#endif
