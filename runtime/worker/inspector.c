/* A thread that observes the scripts or commands of a worker. */
#include "runtime/worker/inspector.h"

#include <math.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/worker/process_tree.h"
#include "runtime/worker/python_stack.h"
#include "runtime/worker/rank.h"

#define LOOK_S	 0.1
#define MEMORY_S 1.0  /* shortest interval between measurements of the memory */
#define RARE_S	 10.0 /* the longest */
#define PAUSES	 200  /* between those limits, they take at most 0.5 % of the time */

/* The stack that a rank last logged, and when. */
struct logged {
	char *stack;
	double at;
};

/* Does not log the same stack twice in one wait. */
static void answer(const struct inspector *inspector, unsigned rank, struct logged *logged)
{
	char *stack = python_stack_take(rank);
	SCOPED_FREE char *place = stack[0] ? python_stack_place(stack) : python_stack_import();
	SCOPED_BUF struct buf text = { 0 };

	if (stack[0] && (logged->at < inspector->progressed || !logged->stack ||
			 strcmp(logged->stack, stack) != 0)) {
		buf_addf(&text, "dstrain: Python stack of rank %u:\n%s", rank, stack);
		file_write_all(STDERR_FILENO, text.data, text.length);
	}
	outbox_send_text(inspector->outbox, CONTROL_PLACE, rank, place);
	free(logged->stack);
	*logged = (struct logged){ stack, clock_now() };
}

/* Thread function. */
static void *inspector_main(void *arg)
{
	struct inspector *inspector = arg;
	struct logged *logged = xcalloc(inspector->count, sizeof(*logged));
	double due = 0;

	for (;; clock_sleep(LOOK_S)) {
		double now = clock_now();

		if (now >= due) {
			inspector->memory_bytes = process_tree_memory();
			due = now + fmin(fmax(MEMORY_S, PAUSES * (clock_now() - now)), RARE_S);
		}
		for (size_t i = 0; i < inspector->count; i++) {
			struct rank *rank = &inspector->ranks[i];
			bool sent = atomic_exchange(&rank->sent, false);

			inspector->progressed =
				fmax(inspector->progressed, sent ? now : rank->activity.since);
			if (atomic_exchange(&rank->stack_wanted, false))
				answer(inspector, rank->rank, &logged[i]);
		}
	}
	return NULL;
}

void inspector_start(struct inspector *inspector, struct rank *ranks, size_t count,
		     struct outbox *outbox)
{
	pthread_t thread;

	inspector->ranks = ranks;
	inspector->count = count;
	inspector->outbox = outbox;
	if (pthread_create(&thread, NULL, inspector_main, inspector) == 0)
		pthread_detach(thread);
	else
		log_warn("cannot start a thread; the script's memory and stack are unavailable");
}

void inspector_request(struct inspector *inspector, unsigned rank)
{
	for (size_t i = 0; i < inspector->count; i++)
		if (inspector->ranks[i].rank == rank)
			inspector->ranks[i].stack_wanted = true;
}

void inspector_report(const struct inspector *inspector, struct control_beat *beat)
{
	uint64_t bytes = inspector->memory_bytes;
	double progressed = inspector->progressed;

	beat->resident_bytes = bytes ? bytes : process_resident((int)getpid());
	beat->idle_s = progressed > 0 ? clock_now() - progressed : 0;
}
