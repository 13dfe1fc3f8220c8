/*
 * Asks a program to exit, so that its Python script can save, even behind wrappers.
 *
 * Only the script gets a signal at first: it may need its children, such as data loaders, until it
 * has saved. Its wrappers are suspended meanwhile, as they would otherwise exit before it, forward
 * a second signal, or start their next command. They get their signals afterwards, innermost first.
 */
#include "runtime/worker/interrupt.h"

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
#include "lib/system/file.h"
#include "runtime/worker/process_tree.h"

enum { PROC_BYTES = 1 << 20, PATH_BYTES = 4096 };

struct interrupted {
	int pid;
	bool suspended; /* a wrapper that has not had its signal yet */
};

/* Reads a file of /proc/PID into `text`. Returns the part after `key`, or "" if there is none. */
static const char *read_proc(struct buf *text, int pid, const char *file, const char *key)
{
	SCOPED_FREE char *path = xasprintf("/proc/%d/%s", pid, file);
	const char *at = file_read(text, path, PROC_BYTES, IGNORE_ERROR) == 0
				 ? strstr(buf_text(text), key)
				 : NULL;

	return at ? at + strlen(key) : "";
}

static bool has_signal(int pid, const char *set, int signal)
{
	SCOPED_BUF struct buf text = { 0 };
	unsigned long long signals = 0;

	sscanf(read_proc(&text, pid, "status", set), "%llx", &signals);
	return signals >> (signal - 1) & 1;
}

static bool catches(int pid, int signal)
{
	return has_signal(pid, "\nSigCgt:", signal);
}

static bool is_alive(int pid)
{
	SCOPED_BUF struct buf text = { 0 };

	return !strchr("ZX", read_proc(&text, pid, "status", "\nState:\t")[0]);
}

static bool waits_for_child(int pid)
{
	SCOPED_BUF struct buf text = { 0 };

	return strcmp(read_proc(&text, pid, "wchan", ""), "do_wait") == 0;
}

static bool is_python(int pid)
{
	SCOPED_FREE char *link = xasprintf("/proc/%d/exe", pid);
	char path[PATH_BYTES] = "";

	return readlink(link, path, sizeof(path) - 1) > 0 && strstr(path_base(path), "python");
}

/* Python raises KeyboardInterrupt on SIGINT, but SIGTERM skips even its `finally` blocks. */
static void ask(int pid)
{
	bool interrupts = is_python(pid) && catches(pid, SIGINT) && !catches(pid, SIGTERM);

	kill(pid, interrupts ? SIGINT : SIGTERM);
	kill(pid, SIGCONT);
}

/* A wrapper may turn SIGTERM into the signal on which its script saves. */
static bool translates_signal(int wrapper, int script)
{
	return catches(wrapper, SIGTERM) && !catches(script, SIGTERM) &&
	       (catches(script, SIGUSR1) || catches(script, SIGUSR2));
}

/*
 * Adds the scripts at or below `pid`, and their wrappers. A script is the outermost Python process
 * that handles SIGTERM or that trains. Unless `script` names the latter, it is any that is not just
 * waiting for another one.
 */
static void add_scripts(struct interrupt *interrupt, int pid, int script)
{
	bool python = is_python(pid), may_train = script ? pid == script : python;
	size_t count = 0, before = interrupt->count;
	SCOPED_FREE int *children = NULL;
	bool wraps;

	if (python && catches(pid, SIGTERM))
		may_train = true;
	else if (!may_train || (!script && waits_for_child(pid)))
		children = process_add_children(NULL, &count, pid);
	for (size_t i = 0; i < count; i++)
		add_scripts(interrupt, children[i], script);
	wraps = interrupt->count > before;
	if (!wraps && !may_train)
		return;
	if (wraps && translates_signal(pid, interrupt->processes[before].pid)) {
		interrupt->count = before;
		wraps = false;
	}
	ARRAY_APPEND(interrupt->processes, interrupt->count, (struct interrupted){ pid, wraps });
}

void interrupt_begin(struct interrupt *interrupt, int program, int script)
{
	add_scripts(interrupt, program, script && is_alive(script) ? script : 0);
	if (interrupt->count == 0)
		ask(program);
	for (size_t i = interrupt->count; i-- > 0;)
		if (interrupt->processes[i].suspended)
			kill(interrupt->processes[i].pid, SIGSTOP);
		else
			ask(interrupt->processes[i].pid);
}

/* Takes one step per call, which gives the rest of a pipeline time for the script's last output. */
void interrupt_continue(struct interrupt *interrupt)
{
	struct interrupted *next;

	if (interrupt->exited == interrupt->count)
		return;
	next = &interrupt->processes[interrupt->exited];
	if (!next->suspended)
		interrupt->exited += !is_alive(next->pid);
	else if (has_signal(next->pid, "\nSigIgn:", SIGTERM))
		kill(next->pid, SIGKILL); /* it would start its next command */
	else
		ask(next->pid);
	next->suspended = false;
}

void interrupt_release(struct interrupt *interrupt)
{
	free(interrupt->processes);
	*interrupt = (struct interrupt){ 0 };
}
