/*
 * Moves a worker from one view to the next. The worker retains its ranks' state in memory, reports
 * it with OUT, and re-executes itself. The new process sends a hello and receives a plan like any
 * fresh worker, so no thread or lock of one view can affect the next.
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
	/* [memory_count] States retained from the last view; the first `count` belong to `ranks`.
	 */
	struct checkpoint_memory *memories;
	size_t memory_count;
	bool begun;
	_Atomic double deadline; /* for leaving immediately; 0: ranks leave at an agreed step */
	atomic_bool done;	 /* all state is retained and reported */
	struct fork_server *forks;
	_Atomic uint64_t fetched; /* payload of the last FETCH */
};

/* Assigns the states retained from the last view to the ranks of a new view, in order. */
void reexec_plan(struct reexec *reexec, struct rank *ranks, size_t count);
/* Makes the ranks leave after `step` steps. UINT64_MAX means immediately, and may override an
 * earlier call. */
void reexec_begin(struct reexec *reexec, uint64_t step);
/* Sends OUT, which describes the retained state. */
void reexec_report(const struct reexec *reexec);
/* Serves a FETCH request in the background. Only between views, and one request at a time. */
void reexec_fetch(struct reexec *reexec, uint64_t request);
/* Re-executes the program as a worker or, if `alone`, as an orphan (see orphan.h), unless no state
 * was retained. Call it from the main thread. */
_Noreturn void reexec_execute(const struct reexec *reexec, const struct orphan_terms *terms,
			      bool alone);

#endif
