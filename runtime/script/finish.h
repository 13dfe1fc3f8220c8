/*
 * Agreement on the end of a run whose length only the script knows. Each rank tells all others how
 * many steps its script took. With a synchronous strategy, a rank that takes more steps than a
 * finished one would wait forever; its net is revoked instead.
 */
#ifndef DSTRAIN_RUNTIME_SCRIPT_FINISH_H
#define DSTRAIN_RUNTIME_SCRIPT_FINISH_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct finish;
struct net;

struct finish_report {
	size_t steps;
	bool trained; /* the script has built a model */
	bool weights; /* it has provided its final weights */
};

int finish_new(struct finish **out, struct net *net, struct error *err);
/* Declares that this rank now needs every other rank to reach `steps` steps with a model. */
void finish_expect(struct finish *finish, size_t steps);
int finish_send(struct finish *finish, struct finish_report report, struct error *err);
bool finish_is_uneven(struct finish *finish);	/* the net was aborted because a rank ended early */
bool finish_is_complete(struct finish *finish); /* all other ranks have reported */
/* Waits for all ranks. *all has the most steps, and flags that are true if all ranks' are. */
int finish_wait(struct finish *finish, struct finish_report *all, struct error *err);
int finish_barrier(struct finish *finish, struct error *err); /* of all but dropped ranks */
void finish_free(struct finish *finish); /* may be NULL; abort the net first unless complete */

#endif
