/* The service `outputs`: lists, freezes, sends and restores a program's output files on a host. */
#define _GNU_SOURCE /* F_SETLEASE, memfd_create */
#include "runtime/agent/output_agent.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/protocol/backup_store.h"
#include "lib/protocol/copy_time.h"
#include "lib/protocol/output_files.h"
#include "lib/protocol/output_stream.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/owned.h"
#include "lib/system/thread.h"
#include "runtime/agent/confinement.h"
#include "runtime/agent/output_state.h"
#include "runtime/agent/outside_models.h"
#include "runtime/agent/work_copy.h"

#define BEAT_S 1.0

enum { PINNED_FILES = 500 }; /* each takes a descriptor */

struct output_agent {
	pthread_mutex_t lock; /* of the stream; the main thread releases it only while it works */
	struct output_stream stream;
	char *root, *aside, *store;
	char *temporary; /* differs between hosts, which may share the directory */
	bool is_copy, program_runs;
	struct opt_texts patterns;
	struct output_files copies, listed;
};

static bool is_allowed(const struct output_agent *agent)
{
	return !confinement_applies() ||
	       (confinement_allows_directory(agent->root) && !strstr(agent->aside, "..") &&
		confinement_allows_store(agent->store));
}

static int take_setup(struct output_agent *agent, struct error *err)
{
	struct wire *wire = &agent->stream.payload;

	if (output_receive(&agent->stream, err) != OUTPUT_SETUP)
		return error_set(err, "expected the list of outputs (protocol error)");
	agent->root = wire_get_text(wire);
	agent->aside = wire_get_text(wire);
	agent->store = wire_get_text(wire);
	if (!is_allowed(agent))
		return error_set(err, "'%s' is not the run's directory", agent->root);
	agent->is_copy = wire_get_u8(wire);
	agent->temporary = xasprintf(".dstrain-output-%u", (unsigned)wire_get_u32(wire));
	while (wire->left && !wire->failed)
		ARRAY_APPEND(agent->patterns.values, agent->patterns.count, wire_get_text(wire));
	return 0;
}

/* A dangling link stands for another host's file until a rank reads it, and may outlive the ranks.
 */
static void clear_placeholders(const struct output_agent *agent, struct output_files *files)
{
	static const char prefix[] = "/proc/dstrain-remote/";

	for (size_t i = 0; i < files->count; i++) {
		struct output_file *file = &files->entries[i];
		SCOPED_FREE char *path = path_join(agent->root, file->name);
		char start[sizeof(prefix)] = "";

		if (file->flags & OUTPUT_LINK && readlink(path, start, strlen(prefix)) > 0 &&
		    strcmp(start, prefix) == 0)
			file->flags = OUTPUT_RECEIVED;
		if (file->flags == OUTPUT_RECEIVED && !agent->program_runs) {
			output_remove(agent->root, file->name);
			file->flags = OUTPUT_GONE;
		}
	}
	output_files_omit(files, OUTPUT_GONE);
}

static int list_changes(struct output_agent *agent, struct output_files *changes, struct error *err)
{
	SCOPED(output_files_release) struct output_files files = { 0 };
	uint64_t since_ns, outside_limit;

	agent->program_runs = wire_get_u8(&agent->stream.payload);
	since_ns = wire_get_u64(&agent->stream.payload);
	outside_limit = wire_get_u64(&agent->stream.payload);
	if (outside_limit && agent->is_copy)
		outside_models_copy(agent->root, outside_limit);
	if (output_files_list(&files, agent->root, &agent->patterns, err) < 0 ||
	    (agent->is_copy &&
	     work_copy_omit_installed(&files, agent->root, &agent->copies, err) < 0))
		return -1;
	clear_placeholders(agent, &files);
	output_state_find(&files, agent->root, since_ns);
	for (size_t i = 0; i < files.count; i++) {
		const struct output_file *file = &files.entries[i];
		const struct output_file *was = output_files_find(&agent->listed, file->name);

		if (!output_file_same(file, was) || file->flags != was->flags ||
		    file->mode != was->mode)
			output_files_add(changes, file);
	}
	for (size_t i = 0; i < agent->listed.count; i++) {
		struct output_file gone = { agent->listed.entries[i].name, .flags = OUTPUT_GONE };

		if (!output_files_find(&files, gone.name))
			output_files_add(changes, &gone);
	}
	output_files_sort(changes);
	output_files_update(&agent->listed, changes);
	return 0;
}

/* True if a copy leaves enough space for the program's next save. */
static bool has_space(const char *store, uint64_t bytes)
{
	struct statvfs disk;

	return statvfs(store, &disk) < 0 || (uint64_t)disk.f_bavail * disk.f_frsize >= 2 * bytes;
}

/* A log that has grown still begins with the listed version. */
static bool is_version(int fd, const struct output_file *file)
{
	struct output_file now;
	struct stat about;

	if (fstat(fd, &about) < 0 || !S_ISREG(about.st_mode))
		return false;
	output_file_describe(&now, &about);
	if (file->flags & OUTPUT_INNER_LINK)
		return now.size == file->size;
	return output_file_same(&now, file) || (output_is_log(file->name) && now.size > file->size);
}

/* The descriptor outlasts a removal. The lease makes the program's next open for writing wait until
 * the descriptor is closed, or for /proc/sys/fs/lease-break-time. Some file systems have no leases.
 */
static int pin(const char *root, const struct output_file *file)
{
	SCOPED_FREE char *target =
		file->flags & OUTPUT_INNER_LINK ? output_link_target(root, file->name) : NULL;
	int fd = target ? memfd_create("link", MFD_CLOEXEC) : output_open(root, file->name);

	if (target)
		file_write_all(fd, target, strlen(target));
	else if (fd >= 0 && !(file->flags & OUTPUT_LOOSE))
		fcntl(fd, F_SETLEASE, F_RDLCK);
	return fd;
}

/* Returns 1 if the file has changed. */
static int freeze_one(struct output_file *file, int fd, const char *store, bool links,
		      struct error *err)
{
	int status = 0;

	if (fd < 0 && errno == EACCES)
		return error_set(err, "cannot read '%s': %s", file->name, strerror(errno));
	if (!is_version(fd, file))
		return 1;
	if (!links || backup_store_link(store, fd, file, err) < 0)
		status = backup_store_copy(store, fd, file, err);
	if (is_version(fd, file))
		return status;
	backup_store_drop(store, file->digest);
	file->digest[0] = '\0';
	return 1;
}

/* Adds these versions of the files to the store, and sets their digests. A file that has changed
 * gets none, and unless it is LOOSE, neither do the remaining ones. Ignore SIGIO first. */
static int output_freeze(struct output_files *files, const char *root, const char *store,
			 struct error *err)
{
	SCOPED_FREE int *fds = xcalloc(files->count, sizeof(*fds));
	size_t pinned = 0;
	uint64_t bytes = 0;
	bool is_full;
	int status;

	for (size_t i = 0; i < files->count; i++) {
		const struct output_file *file = &files->entries[i];

		fds[i] = file->flags & OUTPUT_LOOSE || pinned++ >= PINNED_FILES ? -1
										: pin(root, file);
		bytes += file->flags & OUTPUT_SHARES ? 0 : file->size;
	}
	status = backup_store_create(store, err);
	is_full = !has_space(store, bytes);
	for (size_t i = 0; i < files->count; i++) {
		struct output_file *file = &files->entries[i];
		bool is_loose = file->flags & OUTPUT_LOOSE;
		bool links = file->flags & OUTPUT_SHARES || (is_full && !is_loose);

		if (status == 0 && fds[i] < 0)
			fds[i] = pin(root, file);
		if (status == 0)
			status = freeze_one(file, fds[i], store, links, err);
		if (status > 0 && is_loose)
			status = 0;
		file_close(&fds[i]);
	}
	return status < 0 ? -1 : 0;
}

/* Creates `path` from the file's object. */
static int output_thaw(const struct output_file *file, const char *store, const char *path,
		       struct error *err)
{
	SCOPED_FREE char *object = backup_store_object(store, file->digest);
	struct stat about;
	bool is_unshared = stat(object, &about) == 0 && about.st_nlink == 1;
	bool links = file->flags & OUTPUT_SHARES || !has_space(store, file->size);

	return backup_store_extract(store, file, path, links && is_unshared, err);
}

static int thaw(struct output_agent *agent, const struct output_file *file, struct error *err)
{
	SCOPED_FREE char *path = path_join(agent->root, agent->temporary);
	SCOPED_FREE char *target = path_join(agent->root, file->name),
			 *parent = path_parent(target);
	int status = agent->is_copy ? work_copy_create(agent->root, err) : 0;

	if (status == 0)
		status = output_thaw(file, agent->store, path, err);
	if (status == 0)
		status = output_move(agent->root, agent->temporary, file->name, err);
	unlink(path);
	if (strchr(file->name, '/')) /* programs may order their checkpoints by time */
		copy_time_set(parent, file->modified_ns);
	return status == 0 ? 0 : error_prefix(err, "%s", file->name);
}

/* Another host that shares the directory may have moved or replaced the file already. */
static int set_aside(const struct output_agent *agent, const struct output_file *file,
		     struct error *err)
{
	SCOPED_FREE char *name = path_join(agent->aside, file->name);

	if (file->flags & OUTPUT_GONE)
		output_remove(agent->root, file->name);
	else if (output_move(agent->root, file->name, name, err) < 0 && !agent->is_copy)
		return -1;
	return 0;
}

static int send_object(struct output_agent *agent, const struct output_file *file,
		       struct error *err)
{
	SCOPED_FREE char *path = backup_store_object(agent->store, file->digest);
	SCOPED(file_close) int fd = open(path, O_RDONLY | O_CLOEXEC);

	return output_send_bytes(&agent->stream, fd, file->modified_ns, file->size, err);
}

static int write_names(const char *directory, const char *name, const struct output_files *files,
		       struct error *err)
{
	SCOPED_FREE char *path = path_join(directory, name);
	SCOPED_BUF struct buf text = { 0 };

	for (size_t i = 0; i < files->count; i++)
		buf_addf(&text, "%s\n", files->entries[i].name);
	return file_exists(directory) ? file_write_unsynced(path, text.data, text.length, err) : 0;
}

static int apply_to_file(struct output_agent *agent, int verb, const struct output_file *file,
			 struct error *err)
{
	if (verb == OUTPUT_WANT)
		return send_object(agent, file, err);
	if (verb != OUTPUT_COPIES && !output_matches_any(&agent->patterns, file->name))
		return error_set(err, "'%s' is not an output (protocol error)", file->name);
	if (verb == OUTPUT_STOCK)
		backup_store_drop(agent->store, file->name);
	if (verb == OUTPUT_ASIDE)
		return set_aside(agent, file, err);
	return verb == OUTPUT_THAW ? thaw(agent, file, err) : 0;
}

static int apply(struct output_agent *agent, int verb, const struct output_files *files,
		 struct output_files *reply, struct error *err)
{
	for (size_t i = 0; i < files->count; i++)
		if (apply_to_file(agent, verb, &files->entries[i], err) < 0)
			return -1;
	switch (verb) {
	case OUTPUT_COPIES: output_files_update(&agent->copies, files); return 0;
	case OUTPUT_LIST: return list_changes(agent, reply, err);
	case OUTPUT_FREEZE:
		*reply = output_files_copy(files);
		return output_freeze(reply, agent->root, agent->store, err);
	case OUTPUT_OFFER:
		output_remove(agent->root, OUTPUT_OFFERED_LIST);
		return files->count ? write_names(agent->root, OUTPUT_OFFERED_LIST, files, err) : 0;
	case OUTPUT_STOCK: backup_store_list(reply, agent->store); return 0;
	case OUTPUT_KEEP: return write_names(agent->store, BACKUP_STORE_COLLECTED, files, err);
	case OUTPUT_REMOVE: return owned_remove(agent->store, BACKUP_STORE_KIND, NULL, err);
	default: return 0;
	}
}

static int serve(struct output_agent *agent, struct error *err)
{
	SCOPED(output_files_release) struct output_files files = { 0 }, reply = { 0 };
	SCOPED_BUF struct buf end = { 0 };
	int verb = output_receive_list(&agent->stream, &files, err), status;

	if (verb < 0)
		return -1;
	if (verb != OUTPUT_WANT)
		pthread_mutex_unlock(&agent->lock);
	status = apply(agent, verb, &files, &reply, err);
	if (verb != OUTPUT_WANT)
		pthread_mutex_lock(&agent->lock);
	wire_put_u8(&end, agent->is_copy ? owned_is_marked(agent->root, "work")
					 : file_exists(agent->root));
	return status < 0 ? -1 : output_send_list(&agent->stream, &reply, OUTPUT_END, &end, err);
}

/* Thread function. Listing or freezing may take minutes. */
static void *beat_main(void *arg)
{
	struct output_agent *agent = arg;

	for (;;) {
		clock_sleep(BEAT_S);
		pthread_mutex_lock(&agent->lock);
		if (output_send(&agent->stream, OUTPUT_BUSY, NULL, IGNORE_ERROR) < 0)
			_exit(1);
		pthread_mutex_unlock(&agent->lock);
	}
	return NULL;
}

int output_agent_main(void)
{
	struct output_agent agent = { .stream = { .in = STDIN_FILENO, .out = STDOUT_FILENO } };
	struct buf report = { 0 };
	struct error err;

	signal(SIGPIPE, SIG_IGN);
	signal(SIGIO, SIG_IGN);
	pthread_mutex_init(&agent.lock, NULL);
	pthread_mutex_lock(&agent.lock);
	if (take_setup(&agent, &err) == 0 && thread_start_detached(beat_main, &agent, &err) == 0)
		while (serve(&agent, &err) == 0)
			;
	wire_put_text(&report, err.text);
	wire_put_u8(&report, err.kind == ERROR_WRITE);
	output_send(&agent.stream, OUTPUT_ERROR, &report, &err);
	while (output_receive(&agent.stream, &err) >= 0) /* the request may be incomplete */
		;
	_exit(0);
}
