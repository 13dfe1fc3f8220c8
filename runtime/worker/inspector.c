/* A thread that observes the scripts or commands of a worker. */
#define _GNU_SOURCE /* statx, FNM_EXTMATCH */
#include "runtime/worker/inspector.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/thread.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/worker/process_tree.h"
#include "runtime/worker/python_stack.h"
#include "runtime/worker/rank.h"

#define LOOK_S	 0.1
#define MEMORY_S 1.0  /* shortest interval between measurements of the memory */
#define RARE_S	 10.0 /* the longest */
#define PAUSES	 200  /* between those limits, they take at most 0.5 % of the time */
#define WRITE_S	 15.0 /* longest pause in writing a file */

enum { LEAST_BYTES = 1 << 18 }; /* that a save writes per heartbeat; logs grow more slowly */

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

			inspector->progressed = fmax(inspector->progressed, rank->activity.since);
			if (atomic_exchange(&rank->stack_wanted, false))
				answer(inspector, rank->rank, &logged[i]);
		}
	}
	return NULL;
}

void inspector_start(struct inspector *inspector, struct rank *ranks, size_t count,
		     struct outbox *outbox)
{
	inspector->ranks = ranks;
	inspector->count = count;
	inspector->outbox = outbox;
	if (thread_start_detached(inspector_main, inspector, IGNORE_ERROR) < 0)
		log_warn("cannot start a thread; the script's memory and stack are unavailable");
}

void inspector_request(struct inspector *inspector, unsigned rank)
{
	for (size_t i = 0; i < inspector->count; i++)
		if (inspector->ranks[i].rank == rank)
			inspector->ranks[i].stack_wanted = true;
}

/* Averages sizes and blocks: NFS updates only sizes, and some writers set the size in advance.
 * Shared memory has no links. Never waits for a file server. */
static uint64_t open_bytes(int pid)
{
	SCOPED_FREE char *pattern = xasprintf("/proc/%d/fd/*", pid);
	glob_t links = { 0 };
	uint64_t sum = 0;
	struct statx file;
	struct stat link;

	glob(pattern, GLOB_NOSORT, NULL, &links);
	for (char **path = links.gl_pathv; path && *path; path++) {
		char name[4096] = "";

		if (statx(AT_FDCWD, *path, AT_STATX_DONT_SYNC, STATX_BASIC_STATS, &file) == 0 &&
		    S_ISREG(file.stx_mode) && file.stx_nlink > 0 && lstat(*path, &link) == 0 &&
		    (link.st_mode & S_IWUSR) && readlink(*path, name, sizeof(name) - 1) > 0 &&
		    fnmatch("*[./]@(log|txt|out|err|csv|jsonl)", name, FNM_EXTMATCH) != 0)
			sum += (file.stx_size + 512 * file.stx_blocks) / 2;
	}
	globfree(&links);
	return sum;
}

/* Files are being written while they grow or are flushed, until one is closed. */
static void report_writes(struct inspector *inspector, struct control_beat *beat)
{
	uint64_t bytes = 0, unsaved_kib = file_number("/proc/meminfo", "Dirty:") +
					  file_number("/proc/meminfo", "Writeback:");
	size_t count;
	SCOPED_FREE int *pids = process_tree(&count);

	for (size_t i = 0; i < count; i++)
		bytes += open_bytes(pids[i]);
	if (bytes + LEAST_BYTES / 2 < inspector->open_bytes) {
		inspector->writes_until = 0;
	} else if (bytes >= inspector->open_bytes + LEAST_BYTES ||
		   (clock_now() < inspector->writes_until &&
		    unsaved_kib < inspector->unsaved_kib)) {
		beat->written_bytes = bytes - numbers_min(bytes, inspector->open_bytes);
		inspector->writes_until = clock_now() + WRITE_S;
		inspector->unsaved_kib = unsaved_kib;
	}
	inspector->open_bytes = bytes;
	beat->writes = clock_now() < inspector->writes_until;
}

void inspector_report(struct inspector *inspector, struct control_beat *beat)
{
	if (beat->sent_bytes && inspector->count)
		inspector->progressed = clock_now();
	beat->resident_bytes =
		inspector->memory_bytes ? inspector->memory_bytes : process_resident((int)getpid());
	beat->idle_s = inspector->progressed > 0 ? clock_now() - inspector->progressed : 0;
	report_writes(inspector, beat);
}
