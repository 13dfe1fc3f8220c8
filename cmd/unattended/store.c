/* A run directory in a host's cache, and the agents that serve it. */
#define _DEFAULT_SOURCE /* realpath */
#include "cmd/unattended/store.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/unattended/mirror.h"
#include "cmd/unattended/services.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/control_client.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/rundir/safe_copy.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"
#include "runtime/agent/service.h"

#define ANSWER_S 2.0

char *store_path(const char *cache_dir, const char *id, bool is_copy)
{
	return xasprintf("%s/runs/%s.%d", cache_dir, id, is_copy);
}

int store_create(struct rundir *out, const char *path, const char *name, struct error *err)
{
	static const char *const folders[] = { RUNDIR_CHECKPOINTS, RUNDIR_LOGS, RUNDIR_WORK };
	SCOPED_FREE char *parent = path_parent(path), *program = realpath("/proc/self/exe", NULL);
	SCOPED_FREE char *kept = path_join(path, STORE_PROGRAM),
			 *lock = path_join(path, RUNDIR_LOCK);

	if (dir_make(parent, err) < 0 || owned_create(path, STORE_KIND, err) < 0)
		return -1;
	out->path = xstrdup(path);
	setenv(STORE_VARIABLE, path, 1);
	for (size_t i = 0; i < ARRAY_SIZE(folders); i++) {
		SCOPED_FREE char *folder = path_join(path, folders[i]);

		if (dir_make(folder, err) < 0)
			return -1;
	}
	if (!program || (link(program, kept) < 0 && symlink(program, kept) < 0 && errno != EEXIST))
		return error_set(err, "cannot create '%s': %s", kept, strerror(errno));
	if (lock_take(&out->lock, lock, err) != 0)
		return -1;
	return rundir_write(out, STORE_NAME, name, strlen(name), err);
}

void store_close(struct rundir *store)
{
	SCOPED_FREE char *path = TAKE(store->path);

	rundir_release(store);
	if (path && !run_file_exists(path, RUNDIR_UNATTENDED))
		owned_remove(path, STORE_KIND, NULL, IGNORE_ERROR);
}

/* Changing a time needs no disk space. */
void store_touch(const char *path)
{
	SCOPED_FREE char *name = path_join(path, STORE_NAME);

	utimensat(AT_FDCWD, name, NULL, 0);
}

/* Both times are those of the file system, whose server may have another clock. */
double store_idle(const char *path)
{
	SCOPED_FREE char *name = path_join(path, STORE_NAME);
	struct stat then, now;

	if (utimensat(AT_FDCWD, path, NULL, 0) < 0 || stat(path, &now) < 0 || stat(name, &then) < 0)
		return 0;
	return (double)(now.st_mtime - then.st_mtime);
}

/* The SSH server may not notice a lost connection for hours. */
static int limit_wait(void *arg, double seconds, struct error *err)
{
	(void)arg;
	(void)err;
	if (seconds < 1)
		alarm((unsigned)STORE_STALL_S);
	return 0;
}

static int touch_copy(void *arg, double seconds, struct error *err)
{
	(void)err;
	if (seconds < 1)
		store_touch(((const struct mirror *)arg)->root);
	return 0;
}

static bool mirror_open(struct mirror *mirror)
{
	mirror->root = getenv(STORE_VARIABLE);
	mirror->stream.in = STDIN_FILENO;
	mirror->stream.out = STDOUT_FILENO;
	mirror->stream.arg = mirror;
	mirror_select(mirror, MIRROR_ALL);
	signal(SIGPIPE, SIG_IGN);
	return mirror->root;
}

/* Replies to each round with END (u8: the copy needs another). */
int copy_agent_main(void)
{
	SCOPED(mirror_release) struct mirror mirror = { .stream.waits = touch_copy };
	struct error err;

	if (!mirror_open(&mirror))
		return -1;
	for (int status; (status = mirror_receive(&mirror, &err)) >= 0;) {
		SCOPED_BUF struct buf reply = { 0 };
		SCOPED_JSON struct json *record = run_file_json(mirror.root, RUNDIR_UNATTENDED);

		collect_prune(mirror.root, mirror.newest_step,
			      json_get_count(record, "keep", SIZE_MAX));
		wire_put_u8(&reply, status > 0);
		output_send(&mirror.stream, OUTPUT_END, &reply, &err);
	}
	log_error("%s", err.text);
	return -1;
}

/* Replies to each END with SETUP (u8: the store is locked; u64: store_idle) and a round. */
int mirror_agent_main(void)
{
	SCOPED(mirror_release)
	struct mirror mirror = { .stream.waits = limit_wait, .pins = ".dstrain-for-follower" };
	int status = mirror_open(&mirror) ? 0 : -1;
	struct error err;

	while (status == 0 && output_receive(&mirror.stream, &err) == OUTPUT_END) {
		SCOPED_BUF struct buf state = { 0 }, problem = { 0 };

		mirror.is_final = !rundir_in_use(mirror.root);
		wire_put_u8(&state, !mirror.is_final);
		wire_put_u64(&state, (uint64_t)(int64_t)store_idle(mirror.root));
		if (!run_file_exists(mirror.root, STORE_NAME))
			status = error_set(&err, "the run has been removed");
		else if (output_send(&mirror.stream, OUTPUT_SETUP, &state, &err) < 0 ||
			 mirror_send(&mirror, &err) < 0)
			status = -1;
		if (status == 0)
			continue;
		wire_put_text(&problem, err.text);
		output_send(&mirror.stream, OUTPUT_ERROR, &problem, &err);
	}
	return status;
}

/* The log reaches the starting machine as a file. Returns false once the coordinator has ended. */
static bool forward_messages(struct control_client *attached)
{
	struct json *message;
	int got;

	while ((got = control_client_next(attached, 0, &message, IGNORE_ERROR)) > 0)
		if (json_has_text(message, "kind", "message"))
			json_free(message);
		else
			service_send(STDOUT_FILENO, message);
	return got == 0;
}

/* The first request attaches. Each further one gets its first reply. */
int watch_agent_main(void)
{
	const char *store = getenv(STORE_VARIABLE);
	struct control_client attached = { .fd = -1 };
	struct json *request, *reply, *second;
	bool is_open;

	setvbuf(stdin, NULL, _IONBF, 0);
	alarm((unsigned)STORE_STALL_S);
	request = service_receive();
	is_open = store && request &&
		  control_client_open(&attached, store, request, IGNORE_ERROR) == 0;
	json_free(request);
	while (is_open && forward_messages(&attached)) {
		struct pollfd polls[] = { { .fd = STDIN_FILENO, .events = POLLIN },
					  { .fd = attached.fd, .events = POLLIN } };

		if (poll(polls, ARRAY_SIZE(polls), -1) <= 0 || !polls[0].revents)
			continue;
		if (!(request = service_receive()))
			break;
		alarm((unsigned)STORE_STALL_S);
		store_touch(store);
		if (!control_client_ask(store, request, ANSWER_S, &reply) || !reply)
			continue;
		safe_copy_add(reply, store);
		if ((second = run_file_json(store, STORE_SECOND)))
			json_add(reply, SAFE_COPY_SECOND, second);
		service_send(STDOUT_FILENO, reply);
	}
	control_client_close(&attached);
	return 0;
}
