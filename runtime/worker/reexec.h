/*
 * Takes a worker from one view to the next. It keeps the state of its ranks in memory, reports
 * what it has with OUT, and executes its program anew: that says hello, and takes a plan, like any
 * worker that was just started. So no thread or lock of a view can disturb the next one.
 */
#ifndef DSTRAIN_RUNTIME_WORKER_REEXEC_H
#define DSTRAIN_RUNTIME_WORKER_REEXEC_H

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
struct reexec {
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
void reexec_plan(struct reexec *reexec, struct rank *ranks, size_t count);
/* Makes the ranks leave after `step` steps; UINT64_MAX: at once, which may follow a step. */
void reexec_begin(struct reexec *reexec, uint64_t step);
/* True once all is kept and reported. */
bool reexec_is_due(const struct reexec *reexec);
/* Reports OUT: what the ranks have kept. */
void reexec_report(const struct reexec *reexec);
/* Answers FETCH in the background. Only between views, and one request at a time. */
void reexec_fetch(struct reexec *reexec, uint64_t request);
/* Executes the program anew, as a worker or, if `alone`, as an orphan (see orphan.h), unless
 * nothing was kept. Call it from the main thread. */
_Noreturn void reexec_execute(const struct reexec *reexec, const struct orphan_terms *terms,
			      bool alone);

#endif
