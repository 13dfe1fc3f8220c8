/* dstrain logs: prints the logs of a run's ranks and orchestrator, each line with its source. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "cmd/unattended/recover.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/plain_line.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "lib/config/setting.h"
#include "lib/hosts/hosts.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/rundir/runs.h"
#include "lib/system/file.h"
#include "lib/system/stop.h"

enum { READ_BYTES = 1 << 16, LOOK_MS = 500 };

struct logs_flags {
	struct flags common;
	bool follow;
};

/* One file, read as it grows. */
struct source {
	char *path, *prefix;
	int fd;		 /* -1: not created yet */
	struct buf line; /* the incomplete last one */
};

struct sources {
	struct source *entries;
	size_t count;
	bool terminal; /* stdout is a terminal */
};

static void add_source(struct sources *sources, char *path, char *prefix)
{
	ARRAY_APPEND(sources->entries, sources->count,
		     (struct source){ .path = path, .prefix = prefix, .fd = -1 });
}

/* Ranks are numbered host by host, slot by slot. */
static void add_ranks(struct sources *sources, const char *dir, const struct hosts *hosts,
		      const char *only)
{
	unsigned rank = 0;

	for (size_t i = 0; i < hosts->count; i++) {
		for (size_t slot = 0; slot < hosts->entries[i].slots; slot++, rank++) {
			SCOPED_FREE char *number = xasprintf("%u", rank);

			if (!only || strcmp(number, only) == 0)
				add_source(
					sources, xasprintf("%s/" RUNDIR_RANK_LOG, dir, rank),
					xasprintf("rank %u (%s): ", rank, hosts->entries[i].name));
		}
	}
}

/* Ranks are numbered over the hosts in plan.hosts, unless those are emulated ones. */
static void skip_unused_hosts(struct hosts *hosts, const char *dir)
{
	SCOPED(settings_release) struct settings recipe = { 0 };
	struct opt_texts names = { 0 };
	const struct setting *setting;
	bool found = false;

	run_file_recipe(&recipe, dir);
	setting = settings_find(&recipe, "plan.hosts");
	if (setting)
		names = (struct opt_texts){ setting->values, setting->count };
	for (size_t i = 0; i < hosts->count; i++)
		found |= opt_texts_contain(&names, hosts->entries[i].name);
	for (size_t i = 0; found && i < hosts->count; i++)
		if (!opt_texts_contain(&names, hosts->entries[i].name))
			hosts->entries[i].slots = 0;
}

static int find_sources(struct sources *sources, const char *dir, const char *only,
			struct error *err)
{
	SCOPED(hosts_release) struct hosts hosts = { 0 };

	if (run_file_hosts(&hosts, dir, RUNDIR_HOSTS, err) < 0)
		return -1;
	if (!only)
		add_source(sources, path_join(dir, RUNDIR_LOG), xstrdup("orchestrator: "));
	skip_unused_hosts(&hosts, dir);
	add_ranks(sources, dir, &hosts, only);
	if (!sources->count)
		return error_set(err, "invalid rank '%s'; this run has ranks 0 to %zu", only,
				 hosts_slots(&hosts) - 1);
	return 0;
}

static void print_lines(struct source *source, bool all, bool terminal)
{
	char *end;

	while (source->line.length &&
	       ((end = memchr(source->line.data, '\n', source->line.length)) || all)) {
		size_t length = end ? (size_t)(end - source->line.data) : source->line.length;
		SCOPED_FREE char *plain = terminal ? plain_line(source->line.data, length) : NULL;

		fputs(source->prefix, stdout);
		if (terminal)
			fputs(plain, stdout);
		else
			fwrite(source->line.data, 1, length, stdout);
		fputc('\n', stdout);
		buf_consume(&source->line, end ? length + 1 : length);
	}
}

/* Prints new lines. `all`: also a last line that lacks its newline. */
static void print_new(struct sources *sources, bool all)
{
	for (size_t i = 0; i < sources->count; i++) {
		struct source *source = &sources->entries[i];

		if (source->fd < 0)
			source->fd = open(source->path, O_RDONLY | O_CLOEXEC);
		while (source->fd >= 0 && file_read_more(&source->line, source->fd, READ_BYTES) > 0)
			print_lines(source, false, sources->terminal);
		print_lines(source, all, sources->terminal);
	}
	fflush(stdout);
}

/* Wakes up on writes, and periodically to check whether the run has ended. */
static int logs_follow(struct sources *sources, const char *dir, struct error *err)
{
	SCOPED_FREE char *logs = path_join(dir, RUNDIR_LOGS);
	SCOPED(file_close) int watch = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
	struct pollfd polls[] = { { .fd = watch, .events = POLLIN },
				  { .fd = stop_fd(), .events = POLLIN },
				  { .fd = STDOUT_FILENO } /* its reader may close it */ };
	char events[4096];

	if (watch < 0 || inotify_add_watch(watch, logs, IN_MODIFY | IN_CREATE) < 0)
		return error_set(err, "cannot follow '%s': %s", logs, strerror(errno));
	while (!stop_signal() && !ferror(stdout) && !polls[2].revents && rundir_in_use(dir)) {
		print_new(sources, false);
		if (poll(polls, ARRAY_SIZE(polls), LOOK_MS) > 0)
			while (read(watch, events, sizeof(events)) > 0)
				;
	}
	return 0;
}

static void sources_release(struct sources *sources)
{
	for (size_t i = 0; i < sources->count; i++) {
		file_close(&sources->entries[i].fd);
		buf_release(&sources->entries[i].line);
		free(sources->entries[i].path);
		free(sources->entries[i].prefix);
	}
	free(sources->entries);
}

static int logs(const struct flags *common)
{
	const struct logs_flags *flags = FLAGS_AS(common, struct logs_flags);
	SCOPED(run_release) struct run run = { 0 };
	const char *only = common->operand_count > 1 ? common->operands[1] : NULL;
	SCOPED(sources_release) struct sources sources = { .terminal = isatty(STDOUT_FILENO) };
	struct error err;

	if (flags->follow)
		stop_install(false);
	if (recover_find(&run, flags->common.operands[0], &err) < 0 ||
	    find_sources(&sources, run.dir, only, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (flags->follow && logs_follow(&sources, run.dir, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	print_new(&sources, true);
	return stop_signal() ? 128 + stop_signal() : EXIT_DONE;
}

#define TO(field) offsetof(struct logs_flags, field)

static const struct flag logs_flag_table[] = {
	{ { "follow", OPT_BOOL, TO(follow), "no", "keep printing until the run ends" },
	  .letter = 'f' },
	{ { 0 } },
};

static const struct help_item logs_examples[] = {
	{ "logs runs/iris", "Print all logs" },
	{ "logs runs/iris 0 --follow", "Follow the log of rank 0" },
	{ 0 },
};

const struct command logs_command = {
	.name = "logs",
	.operands = "RUN [RANK]",
	.least = 1,
	.most = 2,
	.operand_kind = OPERAND_DIRECTORY,
	.flags = logs_flag_table,
	.flags_size = sizeof(struct logs_flags),
	.summary = "Print the logs of a run's ranks and orchestrator",
	.details = "RUN is a run directory or a run name from `dstrain ps`. Each line starts with "
		   "its rank and host.",
	.examples = logs_examples,
	.manual = "dstrain-control",
	.run = logs,
};
