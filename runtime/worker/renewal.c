/* Takes a worker from one view to the next. */
#include "runtime/worker/renewal.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/protocol/control.h"
#include "lib/protocol/view.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "runtime/checkpoint/checkpoint_memory.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/script/fork_server.h"
#include "runtime/train/gate.h"
#include "runtime/worker/orphan.h"
#include "runtime/worker/rank.h"

#define LEAVE_S 20.0 /* for a step of a script or a GPU to end; what hangs keeps nothing */
#define SEND_S	1e7  /* no limit: a frame that is cut short would corrupt the stream */
#define LOOK_S	0.005

enum { QUEUED_BYTES = 4 * CONTROL_CHUNK };

void renewal_report(const struct renewal *renewal)
{
	size_t size = renewal->memory_count * sizeof(*renewal->memories);
	struct checkpoint_memory *memories = xmalloc(size); /* a rank that hangs has its own */
	struct view_kept *kept = xcalloc(renewal->memory_count, sizeof(*kept));
	struct buf frame = { 0 };
	uint32_t count = 0;

	if (size)
		memcpy(memories, renewal->memories, size);
	checkpoint_memory_sort(memories, renewal->memory_count);
	for (; count < renewal->memory_count && memories[count].fd; count++)
		kept[count] = memories[count].about;
	view_put_out(&frame, kept, count);
	outbox_send(renewal->outbox, &frame);
	free(kept);
	free(memories);
}

/* Thread function. */
static void *renewal_main(void *arg)
{
	struct renewal *renewal = arg;

	for (size_t i = 0; i < renewal->count; i++) {
		struct rank *rank = &renewal->ranks[i];

		while (!rank->over && renewal->deadline == 0)
			clock_sleep(LOOK_S);
		rank_keep(rank, renewal->deadline > 0 ? renewal->deadline : clock_now() + LEAVE_S);
	}
	renewal_report(renewal);
	outbox_wait(renewal->outbox, 0, clock_now() + SEND_S);
	renewal->done = true;
	return NULL;
}

void renewal_plan(struct renewal *renewal, struct rank *ranks, size_t count)
{
	while (waitpid(-1, NULL, WNOHANG) > 0) /* scripts of the last view */
		;
	if (renewal->memory_count < count) {
		renewal->memories = xrealloc(renewal->memories, count, sizeof(*renewal->memories));
		memset(&renewal->memories[renewal->memory_count], 0,
		       (count - renewal->memory_count) * sizeof(*renewal->memories));
		renewal->memory_count = count;
	}
	renewal->ranks = ranks;
	renewal->count = count;
	for (size_t i = 0; i < count; i++)
		ranks[i].memory = &renewal->memories[i];
}

static void renewal_spawn(void *(*function)(void *), struct renewal *renewal)
{
	pthread_t thread;

	if (pthread_create(&thread, NULL, function, renewal) != 0) {
		log_error("cannot start a thread");
		_exit(1);
	}
	pthread_detach(thread);
}

void renewal_begin(struct renewal *renewal, uint64_t step)
{
	if (step == UINT64_MAX) {
		outbox_drop_files(renewal->outbox);
		renewal->deadline = clock_now() + LEAVE_S;
	}
	for (size_t i = 0; i < renewal->count; i++)
		if (step == UINT64_MAX)
			rank_abort(&renewal->ranks[i]);
		else
			gate_leave(&renewal->ranks[i].gate, (size_t)step);
	if (renewal->begun)
		return;
	renewal->begun = true;
	renewal_spawn(renewal_main, renewal);
}

static void renewal_send_file(void *arg, const struct control_chunk *file)
{
	const struct renewal *renewal = arg;
	struct control_chunk chunk = *file;

	if (renewal->fetched & CONTROL_FETCH_WEIGHTS &&
	    strcmp(file->name, "model.safetensors") != 0)
		return;
	for (; chunk.offset < file->size; chunk.offset += chunk.length) {
		struct buf frame = { 0 };

		chunk.bytes = (const char *)file->bytes + chunk.offset;
		chunk.length = numbers_min(file->size - chunk.offset, CONTROL_CHUNK);
		control_put_chunk(&frame, 0, &chunk);
		outbox_wait(renewal->outbox, QUEUED_BYTES, clock_now() + SEND_S);
		outbox_send(renewal->outbox, &frame);
	}
}

/* Thread function. */
static void *renewal_send_state(void *arg)
{
	struct renewal *renewal = arg;
	struct buf frame = { 0 };
	struct error err;

	for (size_t i = 0; i < renewal->memory_count; i++) {
		const struct checkpoint_memory *memory = &renewal->memories[i];

		if (memory->fd && memory->about.rank == (uint32_t)renewal->fetched &&
		    checkpoint_memory_read(memory, renewal_send_file, renewal, &err) < 0) {
			log_error("%s", err.text);
			_exit(1);
		}
	}
	control_put_number(&frame, CONTROL_FILES_END, 0, 0);
	outbox_send(renewal->outbox, &frame);
	return NULL;
}

void renewal_fetch(struct renewal *renewal, uint64_t request)
{
	renewal->fetched = request;
	renewal_spawn(renewal_send_state, renewal);
}

bool renewal_is_due(const struct renewal *renewal)
{
	return renewal->done;
}

static bool has_kept(const struct renewal *renewal)
{
	for (size_t i = 0; i < renewal->memory_count; i++)
		if (renewal->memories[i].fd)
			return true;
	return false;
}

_Noreturn void renewal_execute(const struct renewal *renewal, const struct orphan_terms *terms,
			       bool alone)
{
	char program[] = "/proc/self/exe", name[] = "dstrain", worker[] = "worker",
	     orphan[] = "orphan", outlives[] = "outlives";
	char *run = xasprintf("%016" PRIx64, terms->run);
	char *seconds = xasprintf("%.0f", terms->wait_s);
	char *argv[] = { name,	  alone ? orphan : worker,	     run,
			 seconds, terms->outlives ? outlives : NULL, NULL };

	if (alone && !has_kept(renewal))
		_exit(1);
	checkpoint_memory_bequeath(renewal->memories, renewal->memory_count);
	fork_server_bequeath(renewal->forks);
	execv(program, argv);
	log_error("cannot execute '%s' again: %s", program, strerror(errno));
	_exit(1);
}
