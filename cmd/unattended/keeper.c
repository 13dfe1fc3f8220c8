/*
 * The service `keeper`: starts processes on this host for the coordinator, in place of SSH. It
 * keeps one spare connection to the coordinator, which becomes the tunnel of the next process.
 *
 * The coordinator gets no login. The workers' plans come from the starting machine, and the agents
 * are confined to the run (runtime/agent/confinement.h).
 */
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/train/detach.h"
#include "cmd/unattended/services.h"
#include "cmd/unattended/store.h"
#include "cmd/unattended/tunnel.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/provision/connection/workdir.h"
#include "lib/rundir/rundir.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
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
#define FOREVER_S 1e7

struct keeper {
	struct json *request;
	struct tls_setup *setup;
	struct control_reader plans; /* of the workers that have not started */
	struct rundir store;	     /* zeroed unless this host keeps the copy */
	size_t target;		     /* the coordinator's address to try first */
	atomic_int running;	     /* processes */
};

struct task {
	struct keeper *keeper;
	struct cache_link *link;
	char *service;	    /* NULL: a worker */
	struct child child; /* its input is the worker's plan */
};

static struct cache_link *keeper_dial(struct keeper *keeper, struct error *err)
{
	const struct json *targets = json_get(keeper->request, "targets");
	struct cache_link *link = NULL;
	struct json *hello;
	int fd;

	for (size_t i = 0; i < json_size(targets) && !link; i++) {
		const struct json *target = json_at(targets, keeper->target % json_size(targets));
		double deadline = clock_now() + CONNECT_S;

		if (sock_connect(&fd, json_get_text(target, "address"),
				 (uint16_t)json_get_count(target, "port", 0), deadline, err) == 0)
			link = cache_link_new(fd, keeper->setup, true, deadline + CONNECT_S, err);
		keeper->target += !link;
	}
	if (!link)
		return NULL;
	sock_watch(link->fd, json_get_real(keeper->request, "patience_s", 0));
	hello = json_object_new();
	json_copy_member(hello, keeper->request, "index");
	json_copy_member(hello, keeper->request, "token");
	cache_link_send(link, hello, err); /* the next read fails too */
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
	char program[] = "/proc/self/exe", worker[] = "worker", agent[] = "agent";
	struct task *task = arg;
	struct process *process = &task->child.process;
	char *argv[] = { program, task->service ? agent : worker, task->service, NULL };
	struct json *reply = json_object_new();
	struct error err;
	int status = process_start(process, argv, NULL, &err);

	json_add_text(reply, "error", status < 0 ? err.text : "");
	if (cache_link_send(task->link, reply, &err) == 0 && status == 0) {
		for (child_send(&task->child); task->child.input.length; child_send(&task->child))
			clock_sleep(RETRY_S / 100);
		tunnel_run(&(struct tunnel){ task->link,
					     { &process->in, &process->out, &process->err },
					     .has_process = true,
					     .stop = -1 },
			   &err);
		file_close(&process->in);
		cache_link_send(task->link, report_exit(process), &err);
	}
	child_release(&task->child);
	/* Closing a socket with unread input would discard the last output. */
	sock_end(task->link->fd);
	while (tls_read(task->link->tls, err.text, sizeof(err.text), &err) >= 0)
		clock_sleep(RETRY_S / 10);
	cache_link_free(task->link);
	task->keeper->running--;
	free(task->service);
	free(task);
	return NULL;
}

/* Fills in the task, if the coordinator may start `command`. */
static bool task_allow(struct task *task, const char *command)
{
	struct keeper *keeper = task->keeper;
	struct control_frame plan;

	if (strcmp(command, "worker") == 0 && control_next(&keeper->plans, &plan, IGNORE_ERROR) > 0)
		control_put(&task->child.input, plan.type, plan.rank, plan.payload, plan.length);
	else if (strcmp(command, "agent relay") == 0 || strcmp(command, "agent outputs") == 0 ||
		 (strcmp(command, "agent copy") == 0 && keeper->store.path))
		task->service = xstrdup(strchr(command, ' ') + 1);
	return task->service || task->child.input.length;
}

/* Returns true if a thread has taken over the connection. */
static bool task_start(struct keeper *keeper, struct cache_link *link, const char *command)
{
	struct task *task = xcalloc(1, sizeof(*task));

	*task = (struct task){ .keeper = keeper, .link = link, .child.input.secret = true };
	keeper->running++;
	if (task_allow(task, command) && thread_start_detached(task_main, task, IGNORE_ERROR) == 0)
		return true;
	keeper->running--;
	buf_release(&task->child.input);
	free(task->service);
	free(task);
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

	keeper->plans.in.secret = true;
	keeper->plans.in.length = fread(buf_reserve(&keeper->plans.in, bytes), 1, bytes, stdin);
	keeper->setup = cache_link_setup(json_get_text(request, "key"), err);
	if (!keeper->setup ||
	    (store && store_create(&keeper->store, store, json_get_text(request, "name"), err) < 0))
		return NULL;
	if (mark && (work_copy_create(marked, err) < 0 || file_write(mark, "", 0, err) < 0))
		return NULL;
	confinement_begin(json_get_text(request, "workdir"));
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
	for (; link || keeper.running; link = keeper_dial(&keeper, &err))
		if (link)
			serve_spare(&keeper, link);
		else
			clock_sleep(RETRY_S);
	store_close(&keeper.store);
	control_reader_release(&keeper.plans);
	tls_setup_free(keeper.setup);
	json_free(keeper.request);
	return status;
}
