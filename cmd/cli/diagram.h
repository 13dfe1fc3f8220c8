/* The diagram of a network in text, for `probe`, `plan`, `run` and `status`: its racks, its
 * bottleneck, and the hosts that synchronise with each other. */
#ifndef DSTRAIN_CMD_CLI_DIAGRAM_H
#define DSTRAIN_CMD_CLI_DIAGRAM_H

#include <stdbool.h>

struct links;
struct pattern;

struct diagram {
	const struct links *links;     /* the rates may be unknown */
	const struct pattern *pattern; /* NULL: only the network */
	const struct pattern *faster;  /* an alternative to it; may be NULL */
	const int *host_of;	       /* [world] ascending; for the pattern */
	int world;
	bool has_relay; /* some pairs need it, even if `links` do not show that */
	bool complete;	/* do not shorten long lists */
};

/* Returns lines that fit 80 columns, also in the log. Caller frees. */
char *diagram_text(const struct diagram *diagram);
void diagram_print(const struct diagram *diagram); /* to standard output */

#endif
