/*
 * Takes a worker from one view to the next. It keeps the state of its ranks in memory, reports
 * what it has with OUT, and executes its program anew: that says hello, and takes a plan, like any
 * worker that was just started. So no thread or lock of a view can disturb the next one.
 */
#ifndef DSTRAIN_RUNTIME_WORKER_RENEWAL_H
#define DSTRAIN_RUNTIME_WORKER_RENEWAL_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct checkpoint_memory;
struct fork_server;
struct orphan_terms;
struct outbox;
struct rank;

/* Zeroed is valid. */
struct renewal {
	struct outbox *outbox;
	struct rank *ranks; /* [count]; NULL: there is no plan yet */
	size_t count;
	/* [memory_count] States kept in the last view; the first `count` are now those of `ranks`.
	 */
	struct checkpoint_memory *memories;
	size_t memory_count;
	bool begun;
	_Atomic double deadline; /* for ranks to leave at once; 0: they have a step at which to */
	atomic_bool done;
	struct fork_server *forks;
	_Atomic uint64_t fetched; /* payload of the last FETCH */
};

/* Gives the ranks of a new view what was kept of the last one, in order. */
void renewal_plan(struct renewal *renewal, struct rank *ranks, size_t count);
/* Makes the ranks leave after `step` steps; UINT64_MAX: at once, which may follow a step. */
void renewal_begin(struct renewal *renewal, uint64_t step);
/* True once all is kept and reported. */
bool renewal_is_due(const struct renewal *renewal);
/* Reports OUT: what the ranks have kept. */
void renewal_report(const struct renewal *renewal);
/* Answers FETCH in the background. Only between views, and one request at a time. */
void renewal_fetch(struct renewal *renewal, uint64_t request);
/* Executes the program anew, as a worker or, if `alone`, as an orphan (see orphan.h), unless
 * nothing was kept. Call it from the main thread. */
_Noreturn void renewal_execute(const struct renewal *renewal, const struct orphan_terms *terms,
			       bool alone);

#endif
