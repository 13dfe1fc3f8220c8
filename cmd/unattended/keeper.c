/*
 * The service `keeper`: starts processes on this host for the coordinator, in place of SSH. It
 * keeps one spare connection to the coordinator, which becomes the tunnel of the next process.
 *
 * The coordinator gets no login. The variables come from the starting machine, and workers and
 * agents are confined to the run (runtime/agent/confinement.h).
 */
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include "cmd/train/attempt/detach.h"
#include "cmd/unattended/services.h"
#include "cmd/unattended/store.h"
#include "cmd/unattended/tunnel.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/provision/connection/workdir.h"
#include "lib/rundir/rundir.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/process.h"
#include "lib/system/sock.h"
#include "lib/system/thread.h"
#include "runtime/agent/cache_link.h"
#include "runtime/agent/confinement.h"
#include "runtime/agent/service.h"
#include "runtime/agent/work_copy.h"
#include "runtime/transport/tls.h"

#define CONNECT_S 4.0
#define EXIT_S	  1.0 /* for a process whose streams have ended */
#define RETRY_S	  0.2
#define SPARE_S	  10.0 /* outage after which the spare connection is replaced */
#define FOREVER_S 1e7

struct keeper {
	struct json *request;
	struct tls_setup *setup;
	struct rundir store; /* zeroed unless this host keeps the copy */
	size_t target;	     /* the coordinator's address to try first */
	double until;	     /* it dials until then, even without processes */
	atomic_int running;  /* processes */
};

struct task {
	struct keeper *keeper;
	struct cache_link *link;
	char command[16];
	struct process process;
};

static struct cache_link *keeper_dial(struct keeper *keeper, struct error *err)
{
	const struct json *targets = json_get(keeper->request, "targets");
	struct cache_link *link = NULL;
	int fd;

	for (size_t i = 0; i < json_size(targets) && !link; i++) {
		const struct json *target = json_at(targets, keeper->target % json_size(targets));
		double deadline = clock_now() + CONNECT_S;

		errno = 0;
		if (sock_connect(&fd, json_get_text(target, "address"),
				 (uint16_t)json_get_count(target, "port", 0), deadline, err) == 0)
			link = cache_link_new(fd, keeper->setup, true, deadline + CONNECT_S, err);
		else if (errno == ECONNREFUSED && i == 0) /* the coordinator has ended */
			keeper->until = 0;
		keeper->target += !link;
	}
	if (!link)
		return NULL;
	sock_watch(link->fd, SPARE_S);
	cache_link_send(link, json_clone(json_get(keeper->request, "hello")),
			err); /* the next read fails too */
	return link;
}

static struct json *report_exit(struct process *process)
{
	struct json *json = json_object_new();
	struct process_status status = { .signal = SIGKILL };

	process_wait(process, clock_now() + EXIT_S, &status);
	json_add_bool(json, "exited", status.exited);
	json_add_count(json, "code", (uint64_t)status.code);
	json_add_count(json, "signal", (uint64_t)status.signal);
	return json;
}

/* Thread function. The process dies with its thread. */
static void *task_main(void *arg)
{
	char program[] = "/proc/self/exe", *rest;
	struct task *task = arg;
	struct process *process = &task->process;
	char *verb = strtok_r(task->command, " ", &rest);
	char *argv[] = { program, verb, strtok_r(NULL, " ", &rest), NULL };
	struct json *reply = json_object_new();
	struct error err;
	int status = process_start(process, argv, NULL, &err);

	json_add_text(reply, "error", status < 0 ? err.text : "");
	if (cache_link_send(task->link, reply, &err) == 0 && status == 0) {
		tunnel_run(&(struct tunnel){ task->link,
					     { &process->in, &process->out, &process->err },
					     .has_process = true,
					     .stop = -1 },
			   &err);
		file_close(&process->in);
		cache_link_send(task->link, report_exit(process), &err);
	}
	process_release(process);
	/* Closing a socket with unread input would discard the last output. */
	sock_end(task->link->fd);
	while (tls_read(task->link->tls, err.text, sizeof(err.text), &err) >= 0)
		clock_sleep(RETRY_S / 10);
	cache_link_free(task->link);
	task->keeper->running--;
	free(task);
	return NULL;
}

/* Returns true if the coordinator may start `command`, and a thread has taken the connection. */
static bool task_start(struct keeper *keeper, struct cache_link *link, const char *command)
{
	static const char *const allowed[] = { "worker",      "agent relay", "agent outputs",
					       "agent cache", "agent owner", "agent copy" };
	SCOPED_FREE struct task *task = xmalloc(sizeof(*task));

	*task = (struct task){ .keeper = keeper, .link = link };
	for (size_t i = 0; i < ARRAY_SIZE(allowed); i++)
		if (strcmp(command, allowed[i]) == 0)
			snprintf(task->command, sizeof(task->command), "%s", allowed[i]);
	sock_watch(link->fd, json_get_real(keeper->request, "patience_s", 0));
	keeper->running++;
	if (task->command[0] && thread_start_detached(task_main, task, IGNORE_ERROR) == 0)
		return TAKE(task);
	keeper->running--;
	return false;
}

/* Answers pings until the connection is used or lost. */
static void serve_spare(struct keeper *keeper, struct cache_link *link)
{
	for (;;) {
		SCOPED_JSON struct json *request =
			cache_link_receive(link, clock_now() + FOREVER_S, IGNORE_ERROR);
		const char *command = json_get_text(request, "command");

		if (command && task_start(keeper, link, command))
			return;
		if (!request || command ||
		    cache_link_send(link, json_object_new(), IGNORE_ERROR) < 0)
			break;
	}
	cache_link_free(link);
}

static struct cache_link *keeper_open(struct keeper *keeper, struct error *err)
{
	const struct json *request = keeper->request;
	const char *store = json_get_text(request, "store");
	const char *marked = json_get_text(request, "marked");
	SCOPED_FREE char *mark = marked ? path_join(marked, WORKDIR_UNATTENDED) : NULL;
	size_t bytes = json_get_count(request, "plan_bytes", 0);
	SCOPED_BUF struct buf plan = { 0 };

	plan.length = fread(buf_reserve(&plan, bytes), 1, bytes, stdin);
	keeper->setup = cache_link_setup(json_get_text(request, "key"), err);
	if (!keeper->setup ||
	    (store && store_create(&keeper->store, store, json_get_text(request, "name"), err) < 0))
		return NULL;
	if (mark && (work_copy_create(marked, err) < 0 || file_write(mark, "", 0, err) < 0))
		return NULL;
	if (confinement_begin(json_get_text(request, "workdir"), &plan, err) < 0)
		return NULL;
	return keeper_dial(keeper, err);
}

/* Ends once the coordinator is gone and its tunnels have noticed. */
int keeper_main(void)
{
	struct keeper keeper = { .request = service_receive() };
	struct cache_link *link = NULL;
	struct error err;
	int status = -1;

	signal(SIGPIPE, SIG_IGN);
	if (keeper.request && detach_service(&err) == 0)
		link = keeper_open(&keeper, &err);
	if (link)
		status = service_send(STDOUT_FILENO, json_object_new());
	else if (keeper.request)
		service_send_text(STDOUT_FILENO, "error", err.text);
	detach_begun("started", "/dev/null");
	for (; link || keeper.running || clock_now() < keeper.until;
	     link = keeper_dial(&keeper, &err)) {
		if (!link) {
			clock_sleep(RETRY_S);
			continue;
		}
		serve_spare(&keeper, link);
		keeper.until = clock_now() + json_get_real(keeper.request, "linger_s", 0);
	}
	store_close(&keeper.store);
	tls_setup_free(keeper.setup);
	json_free(keeper.request);
	return status;
}
