/* dstrain clean: removes files and processes that runs left on hosts. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cmd/cli/network_flags.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/allocation.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/clean.h"
#include "lib/system/fanout.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

struct clean_flags {
	struct flags common;
	char *hosts;
	size_t fanout;
	bool dry_run, force, yes;
};

struct cleaning {
	const struct hosts *hosts;
	struct clean_order order;
	struct clean_result *results; /* [hosts->count], as the next two */
	int *status;
	struct error *errors;
};

static size_t count_kind(const struct clean_result *result, enum clean_kind kind)
{
	size_t count = 0;

	for (size_t i = 0; i < result->count; i++)
		count += result->items[i].kind == kind;
	return count;
}

static int clean_remote(void *arg, size_t i, struct error *err)
{
	struct cleaning *cleaning = arg;
	const struct host *host = &cleaning->hosts->entries[i];

	return host->local ? 0 : clean_host(host, &cleaning->order, &cleaning->results[i], err);
}

/* Each host removes the leases of its own killed workers, but a host that shares the cache may have
 * seen them first. */
static void retry_leased(struct cleaning *cleaning)
{
	for (size_t i = 0; i < cleaning->hosts->count && !stop_signal(); i++) {
		struct clean_result *result = &cleaning->results[i];

		if (cleaning->order.dry || !count_kind(result, CLEAN_LEASE))
			continue;
		clean_result_release(result);
		cleaning->status[i] = clean_host(&cleaning->hosts->entries[i], &cleaning->order,
						 result, &cleaning->errors[i]);
		if (result->busy)
			return;
	}
}

static void clean_all(struct cleaning *cleaning, size_t width)
{
	const struct hosts *hosts = cleaning->hosts;

	fanout(hosts->count, width, clean_remote, cleaning, cleaning->status, cleaning->errors,
	       stop_flag());
	for (size_t i = 0; i < hosts->count; i++)
		if (hosts->entries[i].local)
			cleaning->status[i] =
				clean_host(&hosts->entries[i], &cleaning->order,
					   &cleaning->results[i], &cleaning->errors[i]);
	retry_leased(cleaning);
}

static void add_count(struct buf *out, const struct clean_result *result, enum clean_kind kind,
		      const char *noun)
{
	size_t count = count_kind(result, kind);

	if (count)
		buf_addf(out, "%s%zu %s%s", out->length ? ", " : "", count, noun,
			 count == 1 ? "" : "s");
}

static void print_host(const struct cleaning *cleaning, size_t i)
{
	const struct clean_result *result = &cleaning->results[i];
	const char *name = cleaning->hosts->entries[i].name;
	const char *removed = cleaning->order.dry ? "would remove" : "removed";
	SCOPED_BUF struct buf list = { 0 }, locks = { 0 };

	add_count(&list, result, CLEAN_PROGRAM, "program");
	add_count(&list, result, CLEAN_DATA, "data file");
	add_count(&list, result, CLEAN_SNAPSHOT, "work dir");
	add_count(&list, result, CLEAN_ENVIRONMENT, "environment item");
	add_count(&list, result, CLEAN_RUN, "unattended run");
	add_count(&list, result, CLEAN_BACKUP, "backup");
	add_count(&list, result, CLEAN_SOCKET, "socket");
	add_count(&list, result, CLEAN_WORKER, "worker");
	add_count(&locks, result, CLEAN_SLOT, "unused slot lock");
	if (list.length)
		printf("%s: %s %s, %s\n", name, removed, list.data,
		       units_show_bytes((double)result->bytes).text);
	if (locks.length)
		printf("%s: %s %s\n", name, removed, locks.data);
	else if (!list.length)
		printf("%s: nothing to remove\n", name);
	for (size_t k = 0; k < result->count; k++)
		if (result->items[k].kind == CLEAN_KEPT)
			log_info("%s: did not remove '%s' because it is not known to belong to "
				 "dstrain",
				 name, result->items[k].what);
		else if (result->items[k].kind == CLEAN_IN_USE)
			log_info("%s: did not remove '%s' because a process is using it", name,
				 result->items[k].what);
		else if (result->items[k].kind == CLEAN_UNCOLLECTED)
			log_info("%s: did not remove the unattended run '%s'; collect it with "
				 "`dstrain resume --from`, or use --force if the run has since "
				 "continued elsewhere",
				 name, result->items[k].what);
		else if (result->items[k].kind == CLEAN_NEEDED)
			log_info("%s: did not remove '%s' because it may have the last copy of a "
				 "run's work; resume that run, or use --force if `dstrain status` "
				 "shows all your runs' safe copies on this machine",
				 name, result->items[k].what);
		else if (result->items[k].kind == CLEAN_SNAPSHOT)
			log_info("%s: %s '%s', including any checkpoints or other files that a "
				 "program wrote there",
				 name, removed, result->items[k].what);
}

static void log_busy(const struct cleaning *cleaning, size_t i)
{
	const struct clean_result *result = &cleaning->results[i];
	const char *name = cleaning->hosts->entries[i].name;
	bool explained = count_kind(result, CLEAN_BUSY) + count_kind(result, CLEAN_ORPHAN) > 0;

	for (size_t k = 0; k < result->count; k++) {
		const struct clean_item *item = &result->items[k];

		if (item->kind == CLEAN_BUSY)
			log_error("%s: nothing was removed because a run is active (%s); stop the "
				  "run, or use --force",
				  name, item->what);
		if (item->kind == CLEAN_ORPHAN)
			log_error("%s: nothing was removed because a worker of an interrupted run "
				  "is still running (%s); resume the run, wait until the worker "
				  "exits, or use --force",
				  name, item->what);
		if (item->kind == CLEAN_LEASE && !explained)
			log_error("%s: the cache is shared and in use by %s; nothing was removed; "
				  "stop that run, wait %d s if it has crashed, or use --force",
				  name, item->what, LOCK_LEASE_S);
		explained |= item->kind == CLEAN_LEASE;
	}
}

static struct json *clean_host_json(const struct cleaning *cleaning, size_t i)
{
	static const char *const kinds[CLEAN_KINDS] = {
		[CLEAN_PROGRAM] = "program",
		[CLEAN_DATA] = "data",
		[CLEAN_SNAPSHOT] = "snapshot",
		[CLEAN_SOCKET] = "socket",
		[CLEAN_WORKER] = "worker",
		[CLEAN_BUSY] = "busy worker",
		[CLEAN_ORPHAN] = "waiting worker",
		[CLEAN_LEASE] = "lease",
		[CLEAN_KEPT] = "kept",
		[CLEAN_ENVIRONMENT] = "environment",
		[CLEAN_IN_USE] = "environment in use",
		[CLEAN_SLOT] = "slot lock",
		[CLEAN_RUN] = "unattended run",
		[CLEAN_UNCOLLECTED] = "uncollected run",
		[CLEAN_BACKUP] = "backup",
		[CLEAN_NEEDED] = "uncollected work",
	};
	const struct clean_result *result = &cleaning->results[i];
	struct json *json = json_object_new(), *items = json_array_new();

	for (size_t k = 0; k < result->count; k++) {
		struct json *item = json_add_object(items, NULL);

		json_add_text(item, "kind", kinds[result->items[k].kind]);
		json_add_text(item, "what", result->items[k].what);
		json_add_count(item, "bytes", result->items[k].bytes);
	}
	json_add_text(json, "host", cleaning->hosts->entries[i].name);
	json_add_text(json, "result",
		      cleaning->status[i] < 0 ? "failed"
		      : result->busy	      ? "busy"
		      : cleaning->order.dry   ? "found"
					      : "removed");
	json_add_text(json, "error", cleaning->status[i] < 0 ? cleaning->errors[i].text : NULL);
	json_add_count(json, "bytes", result->bytes);
	json_add(json, "items", items);
	return json;
}

/* Prints the results; returns the exit status. */
static int clean_report(const struct cleaning *cleaning, bool json)
{
	SCOPED_JSON struct json *list = json_array_new();
	int status = EXIT_DONE;

	for (size_t i = 0; json && i < cleaning->hosts->count; i++)
		json_add(list, NULL, clean_host_json(cleaning, i));
	if (json)
		output_json(list);
	for (size_t i = 0; i < cleaning->hosts->count; i++) {
		if (cleaning->status[i] < 0) {
			log_error("%s", cleaning->errors[i].text);
			status = EXIT_LOST;
		} else if (cleaning->results[i].busy) {
			log_busy(cleaning, i);
			status = status == EXIT_DONE ? EXIT_FAILED : status;
		} else if (!json) {
			print_host(cleaning, i);
		}
	}
	return stop_signal() ? 128 + stop_signal() : status;
}

static bool found_any(const struct cleaning *cleaning)
{
	for (size_t i = 0; i < cleaning->hosts->count; i++)
		if (cleaning->results[i].count >
		    count_kind(&cleaning->results[i], CLEAN_KEPT) +
			    count_kind(&cleaning->results[i], CLEAN_UNCOLLECTED) +
			    count_kind(&cleaning->results[i], CLEAN_NEEDED) +
			    count_kind(&cleaning->results[i], CLEAN_IN_USE))
			return true;
	return false;
}

static void forget(struct cleaning *cleaning)
{
	for (size_t i = 0; i < cleaning->hosts->count; i++)
		clean_result_release(&cleaning->results[i]);
}

/* Asks at the terminal, after a dry run has listed what would be removed. */
static bool confirm(void)
{
	struct pollfd heard[] = { { .fd = STDIN_FILENO, .events = POLLIN },
				  { .fd = stop_fd(), .events = POLLIN } };
	char answer[16] = "";

	fflush(stdout);
	fprintf(stderr, "proceed? [y/N] ");
	while (poll(heard, ARRAY_SIZE(heard), -1) < 0)
		;
	if (heard[1].revents || !fgets(answer, sizeof(answer), stdin))
		fputc('\n', stderr);
	return answer[0] == 'y' || answer[0] == 'Y';
}

static int act(struct cleaning *cleaning, const struct clean_flags *flags)
{
	bool ask = !flags->dry_run && !flags->yes && !flags->common.json && isatty(STDIN_FILENO);
	int status;

	cleaning->order.dry = flags->dry_run || ask;
	clean_all(cleaning, flags->fanout);
	status = clean_report(cleaning, flags->common.json);
	if (!ask || !found_any(cleaning) || stop_signal())
		return status;
	if (!confirm()) {
		log_info("nothing was removed");
		return stop_signal() ? 128 + stop_signal() : EXIT_FAILED;
	}
	forget(cleaning);
	cleaning->order.dry = false;
	clean_all(cleaning, flags->fanout);
	return clean_report(cleaning, false);
}

static int clean(const struct flags *common)
{
	const struct clean_flags *flags = FLAGS_AS(common, struct clean_flags);
	SCOPED(hosts_release) struct hosts hosts = { 0 };
	struct cleaning cleaning = { .hosts = &hosts, .order = { .force = flags->force } };
	SCOPED_FREE char *allocated = flags->hosts ? NULL : allocation_hosts(NULL, false);
	const char *spec = flags->hosts ? flags->hosts : allocated;
	struct error err;
	int status;

	stop_install(false);
	if (!spec)
		return output_misuse(
			"no hosts given; use --hosts local for this machine, --hosts FILE or "
			"--hosts a:4,b:4");
	if (network_flags_hosts(&hosts, spec, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	cleaning.results = xcalloc(hosts.count, sizeof(*cleaning.results));
	cleaning.status = xcalloc(hosts.count, sizeof(*cleaning.status));
	cleaning.errors = xcalloc(hosts.count, sizeof(*cleaning.errors));
	status = act(&cleaning, flags);
	forget(&cleaning);
	free(cleaning.results);
	free(cleaning.status);
	free(cleaning.errors);
	return status;
}

#define TO(field) offsetof(struct clean_flags, field)

static const struct flag clean_flag_table[] = {
	{ FLAG_HOSTS(TO(hosts)) },
	{ FLAG_FANOUT(TO(fanout)) },
	{ FLAG_DRY_RUN(TO(dry_run)) },
	{ { "force", OPT_BOOL, TO(force), "no",
	    "also stop active runs, and remove uncollected work" } },
	{ { "yes", OPT_BOOL, TO(yes), "no", "do not ask for confirmation" }, .letter = 'y' },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item clean_examples[] = {
	{ "clean -H hosts.yaml --dry-run", "Show what would be removed" },
	{ "clean -H hosts.yaml --yes", "Remove it without prompting" },
	{ "clean -H local", "Clean this machine and its data cache" },
	{ 0 },
};

const struct command clean_command = {
	.name = "clean",
	.operands = "",
	.flags = clean_flag_table,
	.flags_size = sizeof(struct clean_flags),
	.summary = "Remove files and processes that runs left on hosts",
	.details = "Removes cached copies of dstrain and of data files, stale sockets, and workers "
		   "whose run has ended. Files that dstrain did not create are kept. Hosts whose "
		   "cache is in use are skipped unless you pass --force. On a terminal, asks for "
		   "confirmation first.",
	.examples = clean_examples,
	.manual = "dstrain-control",
	.run = clean,
};
