/* Obtains the Python stack of a rank's script. */
#include "runtime/worker/python_stack.h"

#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "runtime/worker/process_tree.h"

#define THREAD_S 1.0 /* for the script's thread to get the GIL */
#define SIGNAL_S 0.3
#define LOOK_S	 0.01

enum { STACK_BYTES = 4 << 20, NAME_BYTES = 128 };

/* The fields that a process publishes in the name of its memory file. */
struct offer {
	int pid, pipe, signal;
	char dump[NAME_BYTES]; /* path of the file */
};

/* Finds the memory file of a process whose name starts with `prefix`, and sets `name` to the rest
 * and `path` to its link. */
static bool find_file(int pid, const char *prefix, char name[NAME_BYTES], char path[NAME_BYTES])
{
	char pattern[64], target[NAME_BYTES];
	glob_t links = { 0 };
	bool found = false;

	snprintf(pattern, sizeof(pattern), "/proc/%d/fd/*", pid);
	glob(pattern, GLOB_NOSORT, NULL, &links);
	for (size_t i = 0; i < links.gl_pathc && !found; i++) {
		ssize_t length = readlink(links.gl_pathv[i], target, sizeof(target) - 1);

		target[length < 0 ? 0 : length] = '\0';
		found = strncmp(target, prefix, strlen(prefix)) == 0;
		snprintf(name, NAME_BYTES, "%s", found ? target + strlen(prefix) : "");
		snprintf(path, NAME_BYTES, "%s", links.gl_pathv[i]);
	}
	globfree(&links);
	return found;
}

/* A fork has its parent's file, but not the thread. */
static bool find_offer(struct offer *offer, int pid, unsigned rank)
{
	SCOPED_FREE char *prefix = xasprintf("/memfd:dstrain-stack %d %u ", pid, rank);
	char name[NAME_BYTES];

	offer->pid = pid;
	return find_file(pid, prefix, name, offer->dump) &&
	       sscanf(name, "%9d %2d", &offer->pipe, &offer->signal) == 2;
}

/* Reads the dump until it is complete, which a NUL marks, or the time is over. */
static void await_dump(const struct offer *offer, double seconds, struct buf *stack)
{
	double deadline = clock_now() + seconds;

	do {
		clock_sleep(LOOK_S);
		buf_release(stack);
	} while (file_read(stack, offer->dump, STACK_BYTES, IGNORE_ERROR) == 0 &&
		 strlen(buf_text(stack)) == stack->length && clock_now() < deadline);
}

static void request(const struct offer *offer, struct buf *stack)
{
	SCOPED_FREE char *path = xasprintf("/proc/%d/fd/%d", offer->pid, offer->pipe);
	SCOPED(file_close) int requests = open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC);

	if (truncate(offer->dump, 0) == 0 && requests >= 0 && write(requests, "", 1) == 1) {
		await_dump(offer, THREAD_S, stack);
		if (stack->length == 0 && offer->signal == SIGURG && kill(offer->pid, SIGURG) == 0)
			await_dump(offer, SIGNAL_S, stack);
	}
}

static bool trains(int pid)
{
	SCOPED_FREE char *prefix = xasprintf("/memfd:dstrain-trains %d ", pid);
	char name[NAME_BYTES], path[NAME_BYTES];

	return find_file(pid, prefix, name, path);
}

char *python_stack_take(unsigned rank)
{
	size_t count;
	SCOPED_FREE int *pids = process_tree(&count);
	struct buf stack = { 0 };
	struct offer offer, chosen = { 0 };

	for (size_t i = 1; i < count; i++)
		if ((!chosen.pid || trains(pids[i])) && find_offer(&offer, pids[i], rank))
			chosen = offer;
	if (chosen.pid)
		request(&chosen, &stack);
	return buf_take(&stack);
}

char *python_stack_import(void)
{
	size_t count;
	SCOPED_FREE int *pids = process_tree(&count);
	char name[NAME_BYTES], path[NAME_BYTES];

	for (size_t i = 1; i < count; i++)
		if (find_file(pids[i], "/memfd:dstrain-import ", name, path))
			return xasprintf("import %.*s", (int)strcspn(name, " "), name);
	return xstrdup("");
}

enum origin { OF_RUNTIME, OF_FRAMEWORK, OF_USER }; /* in rising order of interest */

static enum origin origin_of(const char *path)
{
	static const char *const runtime[] = { "*/lib/python3*", "*/lib64/python3*",
					       "*/dstrain/python/*", NULL };
	bool is_entry_point = strstr(path, "/bin/") && !path_has_suffix(path, ".py");

	if (strstr(path, "-packages/"))
		return strstr(path, "-packages/torch/") ? OF_RUNTIME : OF_FRAMEWORK;
	if (is_entry_point || path_matches(path, runtime, 0))
		return OF_RUNTIME;
	return path[0] == '<' && strcmp(path, "<string>") != 0 ? OF_RUNTIME : OF_USER;
}

/* Threads are separated by empty lines, and the main thread is the last. */
char *python_stack_place(const char *stack)
{
	char path[512], function[128], *place = NULL;
	enum origin best = OF_RUNTIME;
	unsigned line;

	for (const char *gap; (gap = strstr(stack, "\n\n"));)
		stack = gap + 2;
	for (; (stack = strstr(stack, "\n  File ")); stack++) {
		if (sscanf(stack, " File \"%511[^\"]\", line %9u in %127[^\n]", path, &line,
			   function) != 3 ||
		    (place && origin_of(path) <= best))
			continue;
		free(place);
		place = xasprintf("%s:%u in %s", path_base(path), line, function);
		best = origin_of(path);
	}
	return place ? place : xstrdup("");
}
