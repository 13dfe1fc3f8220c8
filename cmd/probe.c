/* dstrain probe: measures the links between hosts, and the segments that flows share. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/check/hosts_check.h"
#include "cmd/cli/diagram.h"
#include "cmd/cli/links_table.h"
#include "cmd/cli/network_flags.h"
#include "cmd/cli/output.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/recipe/job_load.h"
#include "cmd/train/plan/probe_launch.h"
#include "cmd/train/state/train.h"
#include "cmd/train/state/train_files.h"
#include "cmd/train/train_setup.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/base/units.h"
#include "lib/config/opt.h"
#include "lib/links/host_tree.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"
#include "lib/system/terminal.h"
#include "runtime/transport/transport.h"

struct probe_flags {
	struct train_flags train;
	char *save, *against;
	double seconds;		  /* 0: automatic */
	size_t bytes, concurrent; /* 0: no limit */
	bool pairs_only, ssh_only;
};

/* Default time limit on a fast local network: a constant, and a part for each host. */
#define FEW_S  6.0
#define HOST_S 1.0

/* Links that a dry run assumes. */
#define USUAL_BYTES_S 125e6
#define USUAL_RTT_S   1e-3

enum { MAP_HOSTS = 24 }; /* a larger heat map needs --verbose */

struct probe {
	const struct probe_flags *flags;
	struct train train;
	struct job_load load;
	struct probe_launch launched;
	struct links before;	/* earlier links, with --against */
	struct opt_texts names; /* of the ranks */
};

/* Checks flags beyond the range of each. */
static int check_flags(const struct probe_flags *flags, struct error *err)
{
	const char *refused = flags->save ? "save" : flags->against ? "against" : NULL;

	for (size_t i = 0; i < flags->train.job.set.count; i++)
		if (strncmp(flags->train.job.set.values[i], "transport.", 10) != 0 &&
		    strncmp(flags->train.job.set.values[i], "transport=", 10) != 0)
			return error_set(
				err,
				"--set: '%s' has no effect on a probe; only transport.* can be set",
				flags->train.job.set.values[i]);
	if (!refused && flags->ssh_only)
		refused = flags->pairs_only	 ? "pairs-only"
			  : flags->train.dry_run ? "dry-run"
						 : NULL;
	if (refused && (flags->ssh_only || flags->train.dry_run))
		return error_set(err, "'--%s' cannot be combined with '--%s'", refused,
				 flags->ssh_only ? "ssh-only" : "dry-run");
	return 0;
}

/* Names each rank after its host, with a number if the host has several. Caller releases. */
static struct opt_texts name_ranks(const struct train *train)
{
	SCOPED(opt_texts_release) struct opt_texts ranks = train_rank_hosts(train);
	struct opt_texts names = { xcalloc(ranks.count, sizeof(char *)), ranks.count };

	for (size_t first = 0, end = 0; first < ranks.count; first = end) {
		const char *host = ranks.values[first];

		while (end < ranks.count && strcmp(ranks.values[end], host) == 0)
			end++;
		for (size_t i = first; i < end; i++)
			names.values[i] = end - first > 1 ? xasprintf("%s/%zu", host, i - first)
							  : xstrdup(host);
	}
	return names;
}

/* One rank per host, as hosts are measured; all ranks of a single host. */
static int count_ranks(struct probe *probe, struct error *err)
{
	struct hosts *hosts = &probe->train.hosts;

	for (size_t i = 0; i < hosts->count && hosts->count > 1; i++)
		hosts->entries[i].slots = 1;
	network_flags_keep_numbers(hosts, NULL, probe->flags->against);
	probe->names = name_ranks(&probe->train);
	if (probe->names.count < 2)
		return error_set(err, "a probe needs at least 2 hosts or slots; add hosts, or use "
				      "--hosts local:2");
	return 0;
}

static int load_before(struct probe *probe, struct error *err)
{
	SCOPED(links_release) struct links all = { 0 };

	if (!probe->flags->against)
		return 0;
	if (network_flags_links(&all, probe->flags->against, NULL, err) < 0)
		return -1;
	if (links_select(&probe->before, &all, (const char *const *)probe->names.values,
			 probe->names.count, err) < 0)
		return error_prefix(err, "%s", probe->flags->against);
	return 0;
}

static int probe_prepare(struct probe *probe, struct error *err)
{
	const struct probe_flags *flags = probe->flags;

	probe->load.allocated = true;
	if (job_load_text(&probe->load, probe_recipe, "probe", &flags->train.job) < 0) {
		job_load_report(&probe->load);
		return error_set(err, "the probe was not started");
	}
	if (!settings_find(&probe->load.given, "hosts"))
		return error_set(
			err, "no hosts given; use --hosts FILE, --hosts a,b or --hosts local:2");
	if (train_hosts(&probe->train, probe->load.job.params.hosts, err) < 0 ||
	    count_ranks(probe, err) < 0 || load_before(probe, err) < 0)
		return -1;
	probe->launched = (struct probe_launch){
		.hosts = &probe->train.hosts,
		.files = &probe->train.files,
		.threads = PART_AS(&probe->load.job.transport, struct transport)->threads,
		.fanout = flags->train.fanout,
		.params = { .seconds = flags->seconds > 0
					       ? flags->seconds
					       : FEW_S + HOST_S * (double)probe->names.count,
			    .adaptive = flags->seconds == 0,
			    .bytes = (double)flags->bytes,
			    .precision = LINKS_PRECISION,
			    .concurrent = flags->concurrent,
			    .pairs_only = flags->pairs_only },
		.live = !flags->train.common.quiet && !flags->train.common.verbose &&
			terminal_rewrites(STDERR_FILENO),
		.quiet = flags->train.common.quiet,
	};
	return 0;
}

static int dry_run(const struct probe *probe)
{
	struct survey *survey = survey_new((const char *const *)probe->names.values,
					   probe->names.count, &probe->launched.params);
	struct survey_cost cost = survey_cost(survey, USUAL_BYTES_S, USUAL_RTT_S);
	SCOPED_JSON struct json *json = json_object_new();

	json_add_count(json, "hosts", probe->names.count);
	json_add_count(json, "steps", cost.steps);
	json_add_count(json, "flows", cost.flows);
	json_add_real(json, "seconds", cost.seconds);
	json_add_real(json, "bytes", cost.bytes);
	if (probe->flags->train.common.json)
		output_json(json);
	else
		output_lines(stdout,
			     "%zu hosts: would measure %zu flows in %zu steps, take about %s and "
			     "send %s on 1 Gbit/s links\n",
			     probe->names.count, cost.flows, cost.steps,
			     units_show_seconds(cost.seconds).text,
			     units_show_bytes(cost.bytes).text);
	survey_free(survey);
	return EXIT_DONE;
}

/* The links as in links.json, with `why` if they are incomplete. */
static struct json *result_json(const struct links *links, const char *why)
{
	struct json *json = links_json(links);

	if (why)
		json_add_text(json, "incomplete", why);
	return json;
}

static void probe_print_json(const struct probe *probe, int status, const char *why)
{
	const struct survey_report *report = &probe->launched.report;
	SCOPED_JSON struct json *json =
		report->has_links ? result_json(&report->links, why) : json_object_new();
	struct json *spent = json_object_new();

	json_add_text(json, "version", DSTRAIN_VERSION);
	json_add_count(json, "exit_status", (uint64_t)status);
	json_add_real(spent, "seconds", report->done_s);
	json_add_count(spent, "steps", report->steps);
	json_add_count(spent, "flows", report->flows);
	json_add_real(spent, "bytes", report->bytes);
	json_add(json, "spent", spent);
	if (report->has_links) {
		json_add(json, "streams",
			 survey_streams_json(report->streams, report->links.hosts));
		json_add(json, "unsure", links_unsure_json(&report->links));
		json_add(json, "unmeasured",
			 links_unmeasured_json(&report->links, report->streams));
		json_add_bool(json, "segments_complete", report->searched);
	}
	if (probe->flags->against && report->has_links)
		json_add(json, "changes", links_changes_json(&probe->before, &report->links));
	output_json(json);
}

/* Prints the heat map with the hosts in rack order. */
static void print_map(const struct links *links, const struct flags *common)
{
	struct style style = terminal_style(STDOUT_FILENO, (enum terminal_color)common->color);
	SCOPED(links_release) struct links sorted = { 0 };
	SCOPED_BUF struct buf map = { 0 };

	host_tree_sort_links(&sorted, links);
	heat_map_print(&sorted, terminal_width(STDOUT_FILENO), style.bold[0], &map);
	terminal_write_trusted(STDOUT_FILENO, buf_text(&map));
	printf("\n");
}

static void probe_print_text(const struct probe *probe, const char *why)
{
	const struct probe_flags *flags = probe->flags;
	const struct survey_report *report = &probe->launched.report;
	bool verbose = flags->train.common.verbose;

	if (!report->has_links)
		return;
	if (report->links.incomplete)
		printf("the structure of the network is uncertain; the rates below may be too "
		       "low\n");
	else
		diagram_print(&(struct diagram){ .links = &report->links, .complete = verbose });
	printf("\n");
	if (verbose || report->links.hosts <= MAP_HOSTS)
		print_map(&report->links, &flags->train.common);
	links_table_pairs(&report->links, report->streams, verbose);
	printf("\n");
	if (!flags->pairs_only && !why)
		links_table_segments(&report->links, report->searched, verbose);
	links_table_unsure(&report->links, report->streams);
	if (flags->against)
		links_table_changes(&probe->before, &report->links);
	printf("measured %zu flows in %zu steps, %.1f s, %s sent%s\n", report->flows, report->steps,
	       report->done_s, units_show_bytes(report->bytes).text,
	       why || report->links.incomplete ? "; incomplete" : "");
}

static int save(const struct probe *probe, const char *why, struct error *err)
{
	const struct survey_report *report = &probe->launched.report;
	const char *path = probe->flags->save;
	SCOPED_JSON struct json *json = NULL;
	SCOPED_BUF struct buf text = { 0 };

	if (!path || !report->has_links)
		return 0;
	json = result_json(&report->links, why);
	json_print(json, 1, &text);
	if (file_write(path, text.data, text.length, err) < 0)
		return -1;
	if (why || report->links.incomplete)
		log_warn("'%s' is incomplete: it contains only the measurements made before the "
			 "probe ended",
			 path);
	return 0;
}

static size_t count_measured(const struct survey_report *report)
{
	size_t hosts = report->has_links ? report->links.hosts : 0, count = 0;

	for (size_t i = 0; i < hosts * hosts; i++)
		count += report->streams[i] > 0;
	return count;
}

static void suggest_plan(const struct probe_flags *flags)
{
	const struct flags *common = &flags->train.common;

	if (common->json || common->quiet || !isatty(STDOUT_FILENO))
		return;
	if (flags->save)
		printf("next: dstrain plan RECIPE --links %s\n", shell_path(flags->save).text);
	else if (flags->train.job.hosts && !flags->train.job.emulate)
		printf("next: dstrain run RECIPE --hosts %s\n",
		       shell_quote(flags->train.job.hosts).text);
}

/* Saves and prints the result; after a signal only the error. Returns the exit status. */
static int report_result(const struct probe *probe, enum supervise_end end, const struct error *why)
{
	const char *incomplete = end == SUPERVISE_DONE ? NULL : why->text;
	int status = train_exit_status(end);
	struct error err;

	if (end != SUPERVISE_DONE) {
		log_error("%s", why->text);
		fputs(buf_text(&probe->launched.failures), stderr);
	}
	if (end == SUPERVISE_ABORTED)
		return status;
	if (end == SUPERVISE_DONE && count_measured(&probe->launched.report) == 0) {
		log_error("no bandwidth measurement finished within the time or data limit; "
			  "increase or omit --seconds and --bytes");
		status = EXIT_FAILED;
	} else if (save(probe, incomplete, &err) < 0) {
		status = output_failure(EXIT_FAILED, &err);
	}
	if (probe->flags->train.common.json)
		probe_print_json(probe, status, incomplete);
	else
		probe_print_text(probe, incomplete);
	if (status == EXIT_DONE && !probe->launched.report.links.incomplete)
		suggest_plan(probe->flags);
	return status;
}

static int probe_measure(struct probe *probe)
{
	SCOPED_BUF struct buf text = { 0 };
	struct error err;
	enum supervise_end end;

	if (train_files(&probe->train, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	settings_print(&probe->load.resolved, &text);
	probe->launched.recipe = buf_text(&text);
	end = probe_launch(&probe->launched, &err);
	return report_result(probe, end, &err);
}

static int probe_main(const struct flags *common)
{
	const struct probe_flags *flags = FLAGS_AS(common, struct probe_flags);
	struct probe probe = { .flags = flags, .train = { .flags = &flags->train } };
	struct error err;
	int status = EXIT_USAGE;

	probe.train.load = &probe.load;
	stop_install(false);
	if (check_flags(flags, &err) < 0 || probe_prepare(&probe, &err) < 0)
		log_error("%s", err.text);
	else if (flags->ssh_only)
		status = hosts_check(&probe.train.hosts, &probe.load, flags->train.fanout, common);
	else
		status = flags->train.dry_run ? dry_run(&probe) : probe_measure(&probe);
	opt_texts_release(&probe.names);
	links_release(&probe.before);
	probe_launch_release(&probe.launched);
	train_release(&probe.train);
	job_load_release(&probe.load);
	return status;
}

#define TO(field) offsetof(struct probe_flags, field)

static const struct flag probe_flag_table[] = {
	{ FLAG_HOSTS(TO(train.job.hosts)) },
	{ FLAG_SET(TO(train.job.set)) },
	{ FLAG_EMULATE(TO(train.job.emulate)) },
	{ FLAG_FANOUT(TO(train.fanout)) },
	{ { "save", OPT_TEXT, TO(save), "", "save the measurements; see dstrain-links(5)" },
	  "FILE" },
	{ { "against", OPT_TEXT, TO(against), "", "compare with earlier measurements" }, "FILE" },
	{ { "seconds", OPT_SECONDS, TO(seconds), "0s",
	    "approximate time limit (default: depends on the network)", .min = 0, .max = 86400 },
	  "TIME" },
	{ { "bytes", OPT_BYTES, TO(bytes), "0",
	    "approximate limit on the data sent (default: none)" },
	  "SIZE" },
	{ { "concurrent", OPT_COUNT, TO(concurrent), "0",
	    "maximum number of concurrent flows (default: no limit)", .min = 0, .max = 1e6 },
	  "COUNT" },
	{ { "pairs-only", OPT_BOOL, TO(pairs_only), "no",
	    "skip the search for shared bottlenecks" } },
	{ { "ssh-only", OPT_BOOL, TO(ssh_only), "no", "only check that all hosts can connect" } },
	{ FLAG_DRY_RUN(TO(train.dry_run)) },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item probe_examples[] = {
	{ "probe -H hosts.yaml --save links.json",
	  "Measure the network and save it for `dstrain plan`" },
	{ "probe -H hosts.yaml --against links.json", "Show what has changed since then" },
	{ 0 },
};

const struct command probe_command = {
	.name = "probe",
	.operands = "",
	.flags = probe_flag_table,
	.flags_size = sizeof(struct probe_flags),
	.summary = "Measure bandwidth, latency and shared links between hosts",
	.details = "Starts a worker on every host and measures round-trip times and bandwidths. "
		   "Sends several flows at once to find shared segments such "
		   "as NICs, rack uplinks and switches. With a single host, such as local:4, "
		   "measures between its slots.\n"
		   "Shows the racks and the bottleneck first; --verbose adds every pair and "
		   "segment. In the tables, +-% is the 95% confidence interval of the bandwidth.",
	.examples = probe_examples,
	.manual = "dstrain-network",
	.run = probe_main,
};
