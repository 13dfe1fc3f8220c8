/* Moves a worker from one view to the next. */
#include "runtime/worker/reexec.h"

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
#include "lib/base/scoped.h"
#include "lib/checkpoint/names.h"
#include "lib/checkpoint/private.h"
#include "lib/protocol/control.h"
#include "lib/protocol/view.h"
#include "lib/system/clock.h"
#include "lib/system/divert.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "runtime/checkpoint/checkpoint_memory.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/script/fork_server.h"
#include "runtime/train/gate.h"
#include "runtime/worker/orphan.h"
#include "runtime/worker/rank.h"
#include "runtime/worker/rank_train.h"

#define LEAVE_S 20.0 /* limit for a script's or GPU's step; a hung rank keeps no state */
#define SEND_S	1e7  /* no limit: a frame that is cut short would corrupt the stream */
#define LOOK_S	0.005

void reexec_report(const struct reexec *reexec)
{
	size_t size = reexec->memory_count * sizeof(*reexec->memories);
	SCOPED_FREE struct checkpoint_memory *memories =
		xmalloc(size); /* a rank that hangs has its own */
	SCOPED_FREE struct view_kept *kept = xcalloc(reexec->memory_count, sizeof(*kept));
	struct buf frame = { 0 };
	uint32_t count = 0;

	if (size)
		memcpy(memories, reexec->memories, size);
	checkpoint_memory_sort(memories, reexec->memory_count);
	for (; count < reexec->memory_count && memories[count].fd; count++)
		kept[count] = memories[count].about;
	control_put_out(&frame, kept, count);
	outbox_send(reexec->outbox, &frame);
}

/* Thread function. */
static void *reexec_main(void *arg)
{
	struct reexec *reexec = arg;

	for (size_t i = 0; i < reexec->count; i++) {
		struct rank *rank = &reexec->ranks[i];

		while (!rank->over && reexec->deadline == 0)
			clock_sleep(LOOK_S);
		rank_train_keep(rank,
				reexec->deadline > 0 ? reexec->deadline : clock_now() + LEAVE_S);
	}
	reexec_report(reexec);
	outbox_wait(reexec->outbox, 0, clock_now() + SEND_S);
	reexec->done = true;
	return NULL;
}

void reexec_plan(struct reexec *reexec, struct rank *ranks, size_t count)
{
	while (waitpid(-1, NULL, WNOHANG) > 0) /* scripts of the last view */
		;
	if (reexec->memory_count < count) {
		reexec->memories = xrealloc(reexec->memories, count, sizeof(*reexec->memories));
		memset(&reexec->memories[reexec->memory_count], 0,
		       (count - reexec->memory_count) * sizeof(*reexec->memories));
		reexec->memory_count = count;
	}
	reexec->ranks = ranks;
	reexec->count = count;
	for (size_t i = 0; i < count; i++)
		ranks[i].memory = &reexec->memories[i];
}

static void reexec_spawn(void *(*function)(void *), struct reexec *reexec)
{
	pthread_t thread;

	if (pthread_create(&thread, NULL, function, reexec) != 0) {
		log_error("cannot start a thread" LIMIT_THREAD_ADVICE);
		_exit(1);
	}
	pthread_detach(thread);
}

void reexec_begin(struct reexec *reexec, uint64_t step)
{
	if (step == UINT64_MAX) {
		outbox_drop_files(reexec->outbox);
		reexec->deadline = clock_now() + LEAVE_S;
	}
	for (size_t i = 0; i < reexec->count; i++)
		if (step == UINT64_MAX)
			rank_abort(&reexec->ranks[i]);
		else
			gate_close(&reexec->ranks[i].gate, (size_t)step, GATE_LEAVES);
	if (reexec->begun)
		return;
	reexec->begun = true;
	reexec_spawn(reexec_main, reexec);
}

static void reexec_send_file(void *arg, const struct control_chunk *file)
{
	const struct reexec *reexec = arg;
	struct control_chunk chunk = *file;

	if (reexec->fetched & CONTROL_FETCH_WEIGHTS && strcmp(file->name, CHECKPOINT_MODEL) != 0 &&
	    !private_is_file(file->name))
		return;
	for (; chunk.offset < file->size; chunk.offset += chunk.length) {
		chunk.bytes = (const char *)file->bytes + chunk.offset;
		chunk.length = numbers_min(file->size - chunk.offset, CONTROL_CHUNK);
		outbox_send_chunk(reexec->outbox, 0, &chunk);
	}
}

/* Thread function. */
static void *reexec_send_state(void *arg)
{
	struct reexec *reexec = arg;
	struct error err;

	for (size_t i = 0; i < reexec->memory_count; i++) {
		const struct checkpoint_memory *memory = &reexec->memories[i];

		if (memory->fd && memory->about.rank == (uint32_t)reexec->fetched &&
		    checkpoint_memory_read(memory, reexec_send_file, reexec, &err) < 0) {
			log_error("%s", err.text);
			_exit(1);
		}
	}
	outbox_send_number(reexec->outbox, CONTROL_FILES_END, 0, 0);
	return NULL;
}

void reexec_fetch(struct reexec *reexec, uint64_t request)
{
	reexec->fetched = request;
	reexec_spawn(reexec_send_state, reexec);
}

static bool has_kept(const struct reexec *reexec)
{
	for (size_t i = 0; i < reexec->memory_count; i++)
		if (reexec->memories[i].fd)
			return true;
	return false;
}

_Noreturn void reexec_execute(const struct reexec *reexec, const struct orphan_terms *terms,
			      bool alone)
{
	char program[] = "/proc/self/exe", name[] = "dstrain", worker[] = "worker",
	     orphan[] = "orphan", outlives[] = "outlives";
	char *run = xasprintf("%016" PRIx64, terms->run);
	char *seconds = xasprintf("%.0f", terms->wait_s);
	char *argv[] = { name,	  alone ? orphan : worker,	     run,
			 seconds, terms->outlives ? outlives : NULL, NULL };

	if (alone && !has_kept(reexec))
		_exit(1);
	checkpoint_memory_bequeath(reexec->memories, reexec->memory_count);
	fork_server_bequeath(reexec->forks);
	divert_bequeath();
	execv(program, argv);
	log_error("cannot restart the worker program '%s': %s", program, strerror(errno));
	_exit(1);
}
